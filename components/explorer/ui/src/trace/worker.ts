/// <reference lib="webworker" />
// Fetches, parses and orders traces, so that the page stays responsive. The spans stay here until one is looked at.
import { ApiError, fetchBytes, parseResponse, TooLarge } from '../api/http'
import { parseConditions, type Term } from '../condition'
import { BinarySpan, readBinary } from './binary'
import { buildTrace } from './build'
import { isTool, usageOf, type Usage } from './conversation/attributes'
import { readTraceFile, summarize } from './files/read'
import { FileError } from './files/text'
import { filterSpans } from './filter'
import { ByteText, findSpans } from './find'
import { FLAG, type TraceData } from './model'
import { readJson, writeJson } from './json'
import { details, valueText, type TraceAnswer } from './otlp'
import { resourcesOf } from './resources'
import type { FlatSpan, Spans } from './span'
import { codesOf, targetsOf } from './targets'
import type { Answer, Numbered, Request } from './protocol'

const OUTLINED = parseConditions('span.access.redacted=true')?.terms ?? []
/** A span with one of them is a call to a language model. */
const MODEL_KEYS = [
  'gen_ai.request.model',
  'gen_ai.response.model',
  'llm.model_name',
  'gen_ai.usage.input_tokens',
  'llm.token_count.prompt',
]
const CUT = /exceeds maximum size/

let spans: FlatSpan[] = []
/** The bytes of the answer, to find texts in. */
let bytes: ByteText | null = null
/** The trace as JSON. */
let source = async (): Promise<Blob> => new Blob()
/** The traces of the file that was opened. */
let opened = new Map<string, Spans>()

/** Protobuf is read three times faster than JSON. A proxy or another server may send JSON all the same. */
async function fetchSpans(
  url: string,
  headers: Record<string, string>,
  maxBytes: number | undefined,
): Promise<Spans & { bytes: ByteText | null }> {
  const { bytes, type } = await fetchBytes(
    url,
    { headers: { accept: 'application/protobuf', ...headers } },
    maxBytes,
  )
  if (!type.includes('protobuf')) {
    return { ...readJson(parseResponse<TraceAnswer>(url, new TextDecoder().decode(bytes))), bytes: null }
  }
  const read = readBinary(bytes)
  return { ...read, bytes: new ByteText(bytes, read.spans) }
}

function keep(read: Spans, id: string): TraceData {
  const built = buildTrace(id, read)
  spans = built.ordered
  spans.forEach((span, place) => {
    if (span instanceof BinarySpan) span.place = place
  })
  return built.trace
}

/** An answer for a window of time may lack the trace or parts of it; then the next address, without the window, is asked. */
async function load({ urls, headers, id, maxBytes }: Extract<Request, { type: 'load' }>): Promise<Answer> {
  let trace: TraceData | null = null
  let incomplete = ''
  for (const url of urls) {
    const read = await fetchSpans(url, headers, maxBytes).catch((error: unknown) =>
      error instanceof TooLarge ? null : Promise.reject(error),
    )
    if (!read || (maxBytes && read.partial && CUT.test(read.message)))
      return { type: 'trace', trace: null, large: true }
    incomplete = read.partial ? read.message || 'no reason given' : ''
    if (read.spans.length === 0) continue
    trace = keep(read, id)
    bytes = read.bytes
    source = async () => {
      const json = await fetchBytes(url, { headers: { accept: 'application/json', ...headers } })
      return new Blob([json.bytes], { type: json.type })
    }
    if (!trace.flags.some((flags) => (flags & FLAG.orphan) !== 0)) break
  }
  if (!trace && incomplete)
    throw new Error(`No span was returned, but the result is partial, so the trace may exist: ${incomplete}`)
  return { type: 'trace', trace }
}

async function open(file: File): Promise<Answer> {
  try {
    const { traces, warnings } = await readTraceFile(file)
    opened = traces
    return { type: 'file', traces: [...traces].map(([id, trace]) => summarize(id, trace.spans)), warnings }
  } catch (error) {
    const reason = error instanceof FileError ? error.message : `cannot be read: ${String(error)}`
    throw new Error(`${file.name} ${reason}`, { cause: error })
  }
}

function pick(id: string): Answer {
  const read = opened.get(id)
  if (!read) return { type: 'trace', trace: null }
  bytes = null
  source = async () => new Blob([writeJson(read.spans)], { type: 'application/json' })
  return { type: 'trace', trace: keep(read, id) }
}

/** What looks like a condition may also be a piece of text, such as `id=7` in a URL. */
function find(text: string, terms: Term[]): Uint32Array {
  const met = terms.length > 0 ? filterSpans(terms, spans) : []
  return met.length > 0 ? Uint32Array.from(met) : findSpans(text, spans, bytes)
}

function agent(): Answer {
  const [tools, usages] = [[] as number[], new Map<number, Usage>()]
  spans.forEach((span, place) => {
    const read = (key: string): string => valueText(span.attribute(key))
    const usage = usageOf(read)
    if (usage.tokens.some(Boolean)) usages.set(place, usage)
    if (isTool(read)) tools.push(place)
  })
  return { type: 'agent', tools, usages }
}

async function answer(request: Request): Promise<Answer> {
  switch (request.type) {
    case 'load':
      return load(request)
    case 'open':
      return open(request.file)
    case 'pick':
      return pick(request.id)
    case 'details': {
      const flat = spans[request.index]
      if (!flat) throw new Error('This span is not there any more.')
      return { type: 'details', details: details(request.index, flat) }
    }
    case 'find':
      return { type: 'found', spans: find(request.text, request.terms) }
    case 'outlined':
      return { type: 'found', spans: Uint32Array.from(filterSpans(OUTLINED, spans)) }
    case 'calls': {
      const isCall = (i: number): boolean => MODEL_KEYS.some((key) => spans[i]?.attribute(key))
      return { type: 'found', spans: Uint32Array.from(spans.keys()).filter(isCall) }
    }
    case 'agent':
      return agent()
    case 'targets':
      return { type: 'targets', targets: targetsOf(spans), codes: codesOf(spans) }
    case 'resources':
      return { type: 'resources', resources: resourcesOf(spans) }
    case 'json':
      return { type: 'json', blob: await source() }
  }
}

self.onmessage = async (event: MessageEvent<Numbered<Request>>) => {
  const { number } = event.data
  let reply: Answer
  try {
    reply = await answer(event.data)
  } catch (error) {
    const refused = error instanceof ApiError ? error : undefined
    reply = {
      type: 'failed',
      status: refused?.status ?? 0,
      text: error instanceof Error ? error.message : String(error),
      retryAfter: refused?.retryAfter ?? 0,
    }
  }
  const transfer =
    reply.type === 'trace' && reply.trace
      ? Object.values({
          ...reply.trace,
          ...reply.trace.path,
          eventSpan: reply.trace.events.span,
          eventAt: reply.trace.events.at,
        })
          .filter((value): value is Uint32Array<ArrayBuffer> => ArrayBuffer.isView(value))
          .map((value) => value.buffer)
      : []
  self.postMessage({ ...reply, number }, { transfer })
}
