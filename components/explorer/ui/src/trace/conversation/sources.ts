import { FLAG, has, type SpanDetails, type TraceData } from '../model'
import type { Row, Spans } from '../outline/api'
import type { Outline } from '../outline/outline'
import type { TraceState } from '../state'
import { isTool, TOOL_MARKS } from './attributes'
import {
  FAILURE_KEYS,
  failureOf,
  type CallSpan,
  type Source,
  type Step,
  type Wanted,
  type Work,
} from './calls'
import { totalsByModel } from './totals'

/** Calls in a page: as many as the server gives details of at once. */
const PAGE = 100
/** The steps that are shown; in an outline, the spans that are looked at for them. */
const STEPS = 5000
const LIMITED = `Tools are listed only for the first ${STEPS.toLocaleString('en')} spans.`

/** The keys that are asked for, and the bytes of each value (0 for all). */
const REQUESTS: Record<Wanted, [keys: string[], maxValueBytes: number]> = {
  all: [[], 0],
  answer: [
    [
      ...[
        'output.messages',
        'completion*',
        'provider.name',
        'system',
        'request.model',
        'response.model',
        'usage.*',
      ].map((key) => `gen_ai.${key}`),
      ...['output_messages.*', 'provider', 'system', 'model_name', 'token_count.*'].map(
        (key) => `llm.${key}`,
      ),
      'output.value',
      ...FAILURE_KEYS,
    ],
    0,
  ],
  sizes: [
    [
      'gen_ai.system_instructions',
      'gen_ai.input.messages',
      'gen_ai.prompt*',
      'llm.input_messages.*',
      'input.value',
    ],
    16,
  ],
}

const spanOfRow = ({ summary }: Outline, row: Row): CallSpan => ({
  key: row.ref,
  service: row.service,
  name: row.name,
  start: Number(BigInt(row.startTimeUnixNano) - BigInt(summary.startTimeUnixNano)),
  length: Number(row.durationNanos),
  error: row.status === 'error',
})

const spanAt = (trace: TraceData, i: number): CallSpan => ({
  key: String(i),
  service: trace.services[trace.service[i] ?? 0] ?? '',
  name: trace.strings[trace.name[i] ?? 0] ?? '',
  start: trace.start[i] ?? 0,
  length: trace.length[i] ?? 0,
  error: has(trace, i, FLAG.error),
})

async function serverWork(outline: Outline, signal: AbortSignal): Promise<Work> {
  const keys = [...TOOL_MARKS.map(([key]) => key), ...FAILURE_KEYS]
  const { spans, isComplete } = await outline.api.firstSpans(STEPS, keys, signal)
  const steps = spans.flatMap(([row, details]): Step[] => {
    const span = spanOfRow(outline, row)
    const tool = isTool((wanted) => details.attributes.find(({ key }) => key === wanted)?.value ?? '')
    const isShown = !row.llm && (tool || (span.error && row.descendantErrorCount === 0))
    return isShown ? [{ ...span, isTool: tool, failure: span.error ? failureOf(details) : '' }] : []
  })
  const models = outline.summary.models
    .map(({ model, inputTokens, outputTokens }) => ({ model, tokens: [inputTokens, outputTokens] }))
    .filter(({ tokens }) => tokens.some(Boolean))
  return { steps, models, note: isComplete ? '' : LIMITED }
}

async function workerWork({ client, calls }: TraceState, trace: TraceData): Promise<Work> {
  const agent = await client.ask({ type: 'agent' }, 'agent')
  const [tools, models] = [new Set(agent.tools), new Set(calls.peek())]
  const failed = Array.from(trace.flags.keys()).filter((i) => has(trace, i, FLAG.error))
  // The next failed span is not below them.
  const origins = failed.filter((span, i) => (failed[i + 1] ?? Infinity) >= (trace.end[span] ?? 0))
  const all = [...new Set([...tools, ...origins])]
    .filter((i) => !models.has(i))
    .sort((a, b) => (trace.start[a] ?? 0) - (trace.start[b] ?? 0) || a - b)
  const read = async (index: number): Promise<Step> => {
    const span = spanAt(trace, index)
    const failure = span.error
      ? failureOf((await client.ask({ type: 'details', index }, 'details')).details)
      : ''
    return { ...span, isTool: tools.has(index), failure }
  }
  return {
    steps: await Promise.all(all.slice(0, STEPS).map(read)),
    models: totalsByModel(trace.parent, agent.usages),
    note: all.length > STEPS ? LIMITED : '',
  }
}

export const serverSource = (outline: Outline): Source => ({
  remote: true,
  async page(cursor, signal) {
    const query = { filter: 'llm', details: 'false', limit: PAGE, cursor }
    const { spans, nextCursor } = await outline.api.get<Spans<object>>('spans', query, signal)
    return { next: nextCursor, spans: spans.map((row) => spanOfRow(outline, row)) }
  },
  read: (refs, wanted, signal) => outline.api.details(refs, REQUESTS[wanted][1], signal, REQUESTS[wanted][0]),
  work: (signal) => serverWork(outline, signal),
  show: (ref) => void outline.reveal(ref),
})

export const workerSource = (state: TraceState, trace: TraceData): Source => ({
  remote: false,
  async page(cursor) {
    const all = Array.from(state.calls.peek() ?? []).toSorted(
      (a, b) => (trace.start[a] ?? 0) - (trace.start[b] ?? 0),
    )
    const end = Number(cursor ?? 0) + PAGE
    return {
      next: end < all.length ? String(end) : undefined,
      spans: all.slice(end - PAGE, end).map((i) => spanAt(trace, i)),
    }
  },
  async read(keys) {
    const read = async (key: string): Promise<[string, SpanDetails]> => [
      key,
      (await state.client.ask({ type: 'details', index: Number(key) }, 'details')).details,
    ]
    return new Map(await Promise.all(keys.map(read)))
  },
  work: () => workerWork(state, trace),
  show: (key) => state.go(Number(key)),
})
