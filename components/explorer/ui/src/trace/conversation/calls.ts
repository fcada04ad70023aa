// The calls to language models in a trace, with their messages. Prompts that a later one repeats are not downloaded.
import { errorOf, errorText } from '../../semconv/error'
import { ERROR_MESSAGE, ERROR_TYPE } from '../../semconv/table'
import type { Attribute, SpanDetails } from '../model'
import { utf8Length } from '../outline/api'
import { modelFacts, readConversation, type Message } from '../panel/gen-ai'
import { truncation, type Limit, type Limits } from '../panel/truncation'
import type { Usage } from './attributes'

export const FAILURE_KEYS: string[] = [...ERROR_TYPE, ...ERROR_MESSAGE]

export interface CallSpan {
  /** Names the span to its source. */
  key: string
  service: string
  name: string
  /** Nanoseconds since the start of the trace. */
  start: number
  length: number
  error: boolean
  /** Why it has failed. */
  failure?: string
}

/** What happened between calls: a tool, or another span in which a failure begins. */
export interface Step extends CallSpan {
  isTool: boolean
}

/** What a whole trace has besides its calls. */
export interface Work {
  /** In the order of their starts. */
  steps: Step[]
  models: Usage[]
  /** What is left out. */
  note: string
}

export const failureOf = (
  span: Pick<SpanDetails, 'attributes' | 'events'> & { statusMessage?: string },
): string => errorText(errorOf({ ...span, statusMessage: span.statusMessage ?? '' }))

export interface Call extends CallSpan {
  facts: string[]
  /** Undefined if it was not loaded, because the prompts are too large together. */
  prompt: Message[] | undefined
  answer: Message[]
  /** The limit at which the server has truncated a part of the prompt or the answer. */
  limit: Limit | undefined
}

/** Of some spans: everything; the answer, model and tokens; or the prompt with each value cut short. */
export type Wanted = 'all' | 'answer' | 'sizes'

export interface Source {
  /** The spans are on the server. */
  remote: boolean
  page(
    cursor: string | undefined,
    signal: AbortSignal,
  ): Promise<{ spans: CallSpan[]; next?: string | undefined }>
  read(keys: string[], wanted: Wanted, signal: AbortSignal): Promise<Map<string, SpanDetails>>
  work(signal: AbortSignal): Promise<Work>
  /** Selects the span. */
  show(key: string): void
}

/** The bytes of prompts that are downloaded for a page of calls, and in one request. */
const PAGE_BYTES = 24 * 2 ** 20
const REQUEST_BYTES = 8 * 2 ** 20
const NO_SPAN = { attributes: [], events: [] }

/** JSON without its layout: an instrumentation may write arguments anew when they come back in a prompt. */
function canonical(text: string): string {
  try {
    return /^\s*[[{]/.test(text) ? JSON.stringify(JSON.parse(text)) : text.trim()
  } catch {
    return text
  }
}

/** Keeps each message once, and gives equal ones one number. */
export class MessageIds {
  private readonly byText = new Map<string, number>()
  private readonly kept = new Map<string, Message>()
  private readonly ids = new WeakMap<Message, number>()

  /** An equal message, without the attributes that it came from. */
  intern(message: Message): Message {
    // Clients do not send reasoning back.
    const said = message.parts.filter(({ label, text }) => label !== 'Reasoning' && (label || text))
    const role = message.output || /^(model|ai)$/.test(message.role) ? 'assistant' : message.role
    const text = [role, ...said.flatMap((part) => [part.label, canonical(part.text)])].join('\0')
    const id = this.byText.get(text) ?? this.byText.size
    this.byText.set(text, id)
    const kept = (!message.output && this.kept.get(text)) || { ...message, sources: [] }
    if (!message.output) this.kept.set(text, kept)
    this.ids.set(kept, id)
    return kept
  }

  of(message: Message | undefined): number {
    return (message && this.ids.get(message)) ?? -1
  }
}

const bytesOf = (sources: Attribute[]): number =>
  sources.reduce((sum, { value, rest }) => sum + (rest?.size ?? utf8Length(value)), 0)

/** OpenInference has the request of a call in this attribute as well. */
const isRequest = ({ key }: Attribute): boolean => key === 'input.value'

/** The sizes that the JSON text of a list of messages would have with only the first one, the first two, and so on. */
export function listSizes(text: string): number[] {
  const token = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]/g
  token.lastIndex = /^\s*\[/.test(text) ? 0 : Math.max(0, text.search(/"messages":\s*\[/))
  const sizes: number[] = []
  let [depth, end] = [0, 0]
  for (let found = token.exec(text); found; found = token.exec(text)) {
    if (found[0].startsWith('"')) continue
    depth += found[0] === '[' || found[0] === '{' ? 1 : -1
    if (depth === 0) break
    if (depth > 1 || found[0] !== '}') continue
    sizes.push((sizes.at(-1) ?? 0) + utf8Length(text.slice(end, token.lastIndex)))
    end = token.lastIndex
  }
  const tail = utf8Length(text.slice(end))
  return sizes.map((size) => size + tail)
}

/** The same for the attributes of a prompt. Of the messages in one list, only the last has a source. */
function prefixSizes(prompt: Message[]): number[] {
  const sizes: number[] = []
  prompt.forEach(({ sources }, i) => {
    if (!sources[0]) return
    const [before, first] = [sizes.at(-1) ?? 0, sizes.length]
    const within = first < i ? listSizes(sources[0].value) : []
    while (sizes.length < i) sizes.push(before + (within[sizes.length - first] ?? NaN))
    sizes.push(before + bytesOf(sources))
  })
  return sizes
}

/** The size of a prompt by its messages, and by its request. */
function promptSizes({ attributes }: Pick<SpanDetails, 'attributes'>): number[] {
  const { messages } = readConversation({ attributes: attributes.filter((a) => !isRequest(a)), events: [] })
  return [bytesOf(messages.flatMap(({ sources }) => sources)), bytesOf(attributes.filter(isRequest))]
}

/**
 * Reads calls from the last to the first. If a later prompt has the answer of a call, behind messages of exactly the size of
 * that call's prompt, those messages are taken for its prompt.
 */
export async function readCalls(
  source: Source,
  spans: CallSpan[],
  ids: MessageIds,
  limits: Limits[],
  signal: AbortSignal,
): Promise<Call[]> {
  const keys = spans.map(({ key }) => key)
  const [answers, sized] = source.remote
    ? await Promise.all([source.read(keys, 'answer', signal), source.read(keys, 'sizes', signal)])
    : []
  const read = (span: CallSpan, details: Pick<SpanDetails, 'attributes' | 'events'> = NO_SPAN) => {
    const { messages } = readConversation(details)
    const call: Call = {
      ...span,
      facts: modelFacts(details.attributes),
      failure: span.error ? failureOf(details) : '',
      prompt: undefined,
      answer: messages.filter(({ output }) => output).map((message) => ids.intern(message)),
      limit: messages.flatMap(({ sources }) => sources.map((item) => truncation(item, limits))).find(Boolean),
    }
    return { call, prompt: messages.filter(({ output }) => !output) }
  }
  const calls = spans.map((span) => read(span, answers?.get(span.key)).call)
  const sizes = new Map(calls.map((call) => [call, promptSizes(sized?.get(call.key) ?? NO_SPAN)]))
  const largest = (call: Call): number => (sizes.get(call) ?? []).reduce((a, b) => a + b, 0)

  /** By the size of a beginning and the message behind it. */
  const beginnings = new Map<string, { prompt: Message[]; length: number; limit: Limit | undefined }>()
  const accept = (call: Call, details: SpanDetails | undefined): void => {
    const whole = read(call, details)
    const prompt = whole.prompt.map((message) => ids.intern(message))
    Object.assign(call, whole.call, { prompt })
    if (!source.remote) return
    for (const list of [
      prefixSizes(whole.prompt),
      listSizes(details?.attributes.find(isRequest)?.value ?? ''),
    ])
      list.slice(0, prompt.length - 1).forEach((size, i) => {
        const limit = whole.prompt
          .slice(0, whole.call.limit ? i + 1 : 0)
          .flatMap(({ sources }) => sources.map((item) => truncation(item, limits)))
        beginnings.set(`${size} ${ids.of(prompt[i + 1])}`, {
          prompt,
          length: i + 1,
          limit: limit.find(Boolean),
        })
      })
  }
  const isRepeated = (call: Call): boolean => {
    const [found] = (sizes.get(call) ?? []).flatMap(
      (size) => beginnings.get(`${size} ${ids.of(call.answer[0])}`) ?? [],
    )
    if (found)
      Object.assign(call, { prompt: found.prompt.slice(0, found.length), limit: call.limit ?? found.limit })
    return found !== undefined
  }

  let open = calls.filter((call) => largest(call) <= REQUEST_BYTES)
  for (let [batch, left] = [1, PAGE_BYTES]; open.length > 0 && left > 0;) {
    const asked: Call[] = []
    for (let bytes = 0; asked.length < batch && open.length > 0 && bytes < REQUEST_BYTES;) {
      asked.push(...open.splice(-1))
      bytes = asked.reduce((sum, call) => sum + largest(call), 0)
    }
    const found = await source.read(
      asked.map(({ key }) => key),
      'all',
      signal,
    )
    for (const call of asked) {
      accept(call, found.get(call.key))
      left -= largest(call)
    }
    const before = open.length
    open = open.filter((call) => !isRepeated(call))
    // Calls that have nothing in common are fetched in ever larger requests.
    batch = source.remote && open.length === before ? 2 * batch : 1
  }
  return calls
}
