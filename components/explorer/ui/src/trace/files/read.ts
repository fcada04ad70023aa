// Recognizes the format of a trace file by its contents, and sorts its spans by trace.
import { readBinary, readTracesData } from '../binary'
import { readJson } from '../json'
import type { OtlpResourceSpans } from '../otlp'
import type { FlatSpan, Spans } from '../span'
import { isObject, objects, text, type Fields } from './fields'
import { fromJaeger } from './jaeger'
import { fromOtlp } from './otlp'
import { decodeText, FileError, fileBytes, jsonDocuments } from './text'
import { fromZipkin, isZipkinSpan } from './zipkin'

export interface TraceFile {
  /** By trace ID. */
  traces: Map<string, Spans>
  /** What was skipped or replaced. */
  warnings: string[]
}

/** A row in the list of a file's traces. */
export interface TraceSummary {
  id: string
  name: string
  service: string
  startMs: number
  duration: number
  spans: number
  errors: number
}

/** The Collector's file exporter writes the length of each message before it. A file in use may end within one. */
function lengthPrefixed(bytes: Uint8Array, warnings: string[]): Spans {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const parts: FlatSpan[][] = []
  for (let at = 0; at < bytes.length;) {
    const end = at + 4 > bytes.length ? Infinity : at + 4 + view.getUint32(at)
    if (end > bytes.length) {
      if (parts.length > 0) warnings.push('The file is truncated: its last message was skipped.')
      break
    }
    parts.push(readTracesData(bytes.subarray(at + 4, end)).spans)
    at = end
  }
  return { spans: parts.flat(), partial: false, message: '' }
}

/** Protobuf has no signature: a layout fits if it yields spans with valid IDs. */
function fromProtobuf(bytes: Uint8Array, warnings: string[]): Spans | undefined {
  const prefixed = (): Spans => lengthPrefixed(bytes, warnings)
  for (const read of bytes[0] === 0x0a ? [readTracesData, readBinary] : [prefixed]) {
    try {
      const found: Spans = read(bytes)
      if (found.spans[0]?.id.length === 16 && found.spans[0].read().traceId?.length === 32) return found
    } catch {
      // Not this layout.
    }
  }
  return undefined
}

function whyNoSpans(first: Fields | undefined): string {
  if (!first) return 'has no spans.'
  if ('traces' in first)
    return 'is a search result, which has no whole traces. Paste one of its trace IDs into the search box.'
  if ('resourceLogs' in first || 'resourceMetrics' in first) return 'has OTLP logs or metrics, but no spans.'
  if (
    ['trace', 'resourceSpans', 'batches', 'data'].some((key) => key in first) ||
    Object.keys(first).length === 0
  )
    return 'has no spans.'
  const keys = Object.keys(first).slice(0, 4).join(', ').slice(0, 100)
  return `is JSON, but not OTLP, Jaeger or Zipkin: its keys are ${keys}.`
}

function fromJson(documents: unknown[], warnings: string[]): Spans {
  // Zipkin's API returns lists of lists; Jaeger's wraps its list of traces.
  const items = documents
    .flat(2)
    .filter(isObject)
    .flatMap((item) => (objects(item['data']).length > 0 ? objects(item['data']) : [item]))
  const others = items.filter((item) => !isZipkinSpan(item)).map((item) => fromOtlp(item) ?? fromJaeger(item))
  const resourceSpans: OtlpResourceSpans[] = [
    ...others.flatMap((batches) => batches ?? []),
    ...fromZipkin(items.filter(isZipkinSpan)),
  ]
  const partial = items.find((item) => item['status'] === 'PARTIAL')
  const read = readJson({
    resourceSpans,
    status: partial ? 'PARTIAL' : '',
    message: text(partial?.['message']),
  })
  if (read.spans.length === 0) throw new FileError([whyNoSpans(items[0]), ...warnings].join(' '))
  const unknown = others.filter((batches) => batches === null).length
  if (unknown > 0) warnings.push(`Skipped ${unknown} of ${items.length} JSON records, which have no spans.`)
  return read
}

/** Throws a `FileError` that names the cause if the file has no spans that can be read. */
export async function readTraceFile(file: Blob): Promise<TraceFile> {
  const bytes = await fileBytes(file)
  const warnings: string[] = []
  const all =
    fromProtobuf(bytes, warnings) ?? fromJson(jsonDocuments(decodeText(bytes, warnings), warnings), warnings)
  const traces = new Map<string, Spans>()
  const seen = new Set<string>()
  for (const span of all.spans) {
    const id = span.read().traceId || '0'.repeat(32)
    // An exporter that retries writes a span twice.
    const contents = span.start === 0n ? JSON.stringify([span.name, span.read().attributes]) : ''
    const identity = `${id} ${span.id} ${span.kind} ${span.start} ${span.end} ${contents}`
    if (span.id && seen.has(identity)) continue
    seen.add(identity)
    const trace = traces.get(id) ?? { ...all, spans: [] }
    traces.set(id, trace)
    trace.spans.push(span)
  }
  return { traces, warnings }
}

export function summarize(id: string, spans: FlatSpan[]): TraceSummary {
  const timed = spans.filter(({ start }) => start > 0n)
  const start = timed.reduce(
    (first, span) => (span.start < first ? span.start : first),
    timed[0]?.start ?? 0n,
  )
  const end = timed.reduce((last, span) => (span.end > last ? span.end : last), start)
  const root = spans.find(({ parent }) => !parent) ?? spans.find((span) => span.start === start) ?? spans[0]
  return {
    id,
    name: root?.name ?? '',
    service: root?.resource.service ?? '',
    startMs: Number(start) / 1e6,
    duration: Number(end - start),
    spans: spans.length,
    errors: spans.filter(({ error }) => error).length,
  }
}
