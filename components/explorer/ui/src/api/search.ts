import { searchQuery, splitQuery } from '../query'
import type { Range } from '../range'
import { valueText, type OtlpAttribute } from '../trace/otlp'
import { ApiError, apiUrl, fetchJson } from './client'
import { reportPartial, type Status } from './partial'

export interface FoundSpan {
  id: string
  name: string
  service: string
  startMs: number
  duration: number
  error: boolean
  /** By key without scope. */
  values: Map<string, string>
}

export interface FoundTrace {
  id: string
  /** Empty while the root has not arrived. */
  rootName: string
  rootService: string
  /** Where the root has no route: the first span on its way that has one. */
  endpoint?: Pick<FoundSpan, 'service' | 'name'>
  startMs: number
  duration: number
  spans: FoundSpan[]
  /** It was found so soon after its end that spans may be missing. */
  isArriving?: boolean
  /** By column, where the matched spans lack one. */
  rootValues?: Map<string, string>
  matched: number
  spanCount: number
  errorCount: number
  services: { name: string; spans: number; errors: number }[]
}

export type Order = 'newest' | 'slowest'

export interface Page extends Status {
  traces: FoundTrace[]
  /** Leads to the traces that follow; undefined after the last one. */
  next: string | undefined
}

interface Answer extends Status {
  nextCursor?: string
  traces?: {
    traceID: string
    rootServiceName?: string
    rootTraceName?: string
    startTimeUnixNano?: string
    durationMs?: number
    spanSets?: { matched?: number; spans?: AnswerSpan[] }[]
    serviceStats?: Record<string, { spanCount?: number; errorCount?: number }>
  }[]
}
interface AnswerSpan {
  spanID: string
  name?: string
  startTimeUnixNano?: string
  durationNanos?: string
  attributes?: OtlpAttribute[]
}

/** Asked for with every search, because the rows show it. */
const ALWAYS = ['name', 'status', 'resource.service.name']
const SPANS = 10
/** SDKs export every 5 s by default, and a collector may batch their spans again. */
export const EXPORT_SECONDS = 10

function readSpan(span: AnswerSpan): FoundSpan {
  const values = new Map((span.attributes ?? []).map((a) => [a.key ?? '', valueText(a.value)]))
  return {
    id: span.spanID,
    name: span.name ?? '',
    service: values.get('service.name') ?? '',
    startMs: Number(span.startTimeUnixNano ?? 0) / 1e6,
    duration: Number(span.durationNanos ?? 0),
    error: values.get('status') === 'error',
    values,
  }
}

export async function search(
  query: string,
  { start, end }: Range,
  options: {
    limit: number
    spansPerSet?: number
    columns?: string[]
    order?: Order
    cursor?: string | undefined
  },
  signal: AbortSignal,
): Promise<Page> {
  const answer = await fetchJson<Answer>(
    apiUrl('search', {
      q: searchQuery(query, [...new Set([...ALWAYS, ...(options.columns ?? [])])]),
      start,
      end,
      order: options.order ?? 'newest',
      cursor: options.cursor,
      limit: options.limit,
      spss: options.spansPerSet ?? SPANS,
    }),
    signal,
  )
  reportPartial(answer, signal)
  const traces = (answer.traces ?? []).map((trace): FoundTrace => {
    const services = Object.entries(trace.serviceStats ?? {})
      .map(([name, stats]) => ({ name, spans: stats.spanCount ?? 0, errors: stats.errorCount ?? 0 }))
      .sort((a, b) => b.spans - a.spans)
    const sets = trace.spanSets ?? []
    const rootMissing = !trace.rootTraceName && (trace.rootServiceName ?? '').startsWith('<root span')
    const spans = sets.flatMap((set) => set.spans ?? []).map(readSpan)
    const startMs = Number(trace.startTimeUnixNano ?? 0) / 1e6
    const age = Date.now() - startMs - (trace.durationMs ?? 0)
    return {
      id: trace.traceID.padStart(32, '0'),
      rootName: trace.rootTraceName ?? '',
      rootService: rootMissing ? '' : (trace.rootServiceName ?? ''),
      startMs,
      isArriving: Math.abs(age) < EXPORT_SECONDS * 1000,
      // The server cuts it to whole milliseconds, but no trace is shorter than its spans.
      duration: spans.reduce((most, span) => Math.max(most, span.duration), (trace.durationMs ?? 0) * 1e6),
      spans,
      matched: sets.reduce((sum, set) => sum + (set.matched ?? 0), 0),
      spanCount: services.reduce((sum, service) => sum + service.spans, 0),
      errorCount: services.reduce((sum, service) => sum + service.errors, 0),
      services,
    }
  })
  return { traces, next: answer.nextCursor, status: answer.status, message: answer.message }
}

/**
 * The page appends stages to the user's query, so a parse error may name tokens that nobody typed. When `request` is
 * rejected, this fails with the server's error for the query as it was typed, if it has one.
 */
export async function withTypedError<T>(
  typed: string,
  { end }: Range,
  signal: AbortSignal,
  request: Promise<T>,
): Promise<T> {
  try {
    return await request
  } catch (error) {
    if (typed !== '' && error instanceof ApiError && error.status === 400) {
      const path = splitQuery(typed).metrics ? 'metrics/query' : 'search'
      await fetchJson(apiUrl(path, { q: typed, start: end - 120, end, limit: 1 }), signal)
    }
    throw error
  }
}
