import { FLAG, has, type SpanDetails, type TraceData } from '../model'
import type { Spans } from '../outline/api'
import type { Outline } from '../outline/outline'
import type { TraceState } from '../state'
import type { Source, Wanted } from './calls'

/** Calls in a page: as many as the server gives details of at once. */
const PAGE = 100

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

export const serverSource = (outline: Outline): Source => ({
  remote: true,
  async page(cursor, signal) {
    const query = { filter: 'llm', details: 'false', limit: PAGE, cursor }
    const { spans, nextCursor } = await outline.api.get<Spans<object>>('spans', query, signal)
    const base = BigInt(outline.summary.startTimeUnixNano)
    return {
      next: nextCursor,
      spans: spans.map(({ ref, service, name, startTimeUnixNano, durationNanos, status }) => ({
        key: ref,
        service,
        name,
        start: Number(BigInt(startTimeUnixNano) - base),
        length: Number(durationNanos),
        error: status === 'error',
      })),
    }
  },
  read: (refs, wanted, signal) => outline.api.details(refs, REQUESTS[wanted][1], signal, REQUESTS[wanted][0]),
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
      spans: all.slice(end - PAGE, end).map((i) => ({
        key: String(i),
        service: trace.services[trace.service[i] ?? 0] ?? '',
        name: trace.strings[trace.name[i] ?? 0] ?? '',
        start: trace.start[i] ?? 0,
        length: trace.length[i] ?? 0,
        error: has(trace, i, FLAG.error),
      })),
    }
  },
  async read(keys) {
    const read = async (key: string): Promise<[string, SpanDetails]> => [
      key,
      (await state.client.ask({ type: 'details', index: Number(key) }, 'details')).details,
    ]
    return new Map(await Promise.all(keys.map(read)))
  },
  show: (key) => state.go(Number(key)),
})
