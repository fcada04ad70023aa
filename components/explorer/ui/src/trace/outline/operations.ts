// The times of a large trace by operation. Its summary has single spans, and misses the time in many short ones.
import { apiUrl, fetchJson } from '../../api/client'
import type { OtlpAttribute } from '../otlp'
import { operationKey } from '../typical'
import type { Row, Summary } from './api'

export interface Total {
  service: string
  name: string
  /** Nanoseconds. */
  time: number
  /** Undefined if it is not known. */
  count?: number | undefined
  /** The `ref` of the span with the most time, if the summary has one. */
  example?: string | undefined
}

export interface Totals {
  critical: Total[]
  duration: Total[]
  /** They cover all spans, not only those of the summary. */
  isWhole: boolean
}

const LISTED = 100
/** By this share, sums may differ from what the summary knows. */
const TOLERANCE = 0.02

const keyOf = ({ service, name }: Pick<Total, 'service' | 'name'>): string => operationKey(service, name)
const byTime = (a: Total, b: Total): number => b.time - a.time
export const timeOf = (totals: Total[]): number => totals.reduce((sum, { time }) => sum + time, 0)

function addUp<T extends Row>(rows: T[], nanos: (row: T) => string): Total[] {
  const totals = new Map<string, Total>()
  for (const row of rows.toSorted((a, b) => Number(nanos(b)) - Number(nanos(a)))) {
    const { service, name, ref: example } = row
    const total = totals.get(keyOf(row)) ?? { service, name, example, time: 0 }
    totals.set(keyOf(row), { ...total, time: total.time + Number(nanos(row)), count: (total.count ?? 0) + 1 })
  }
  return [...totals.values()].sort(byTime)
}

export const listedTotals = (summary: Summary): Totals => ({
  critical: addUp(summary.criticalPath, (row) => row.criticalNanos),
  duration: addUp(summary.slowestSpans, (row) => row.durationNanos),
  isWhole: summary.slowestSpans.length === summary.spanCount,
})

/**
 * Completes the summary with the results of metrics queries. Those miss spans that are very new or were dropped, and the
 * critical path of a trace that is stored in pieces: they count only if they add up to `path`, the length of that path.
 */
export function wholeTotals(
  listed: Totals,
  [critical = [], duration = [], counts = []]: Total[][],
  path: number,
): Totals {
  const found = timeOf(critical) / path
  if (!(found <= 1 + TOLERANCE) || (critical.length < LISTED && found < 1 - TOLERANCE)) return listed
  const spans = new Map(counts.map((total) => [keyOf(total), total.time]))
  const complete = (totals: Total[], known: Total[]): Total[] =>
    totals
      .filter(({ time }) => time > 0)
      .map((total) => ({
        ...total,
        count: spans.get(keyOf(total)),
        example: known.find((other) => keyOf(other) === keyOf(total))?.example,
      }))
      .sort(byTime)
  return {
    critical: complete(critical, listed.critical),
    duration: complete(duration, listed.duration),
    isWhole: true,
  }
}

/** Critical times, durations and counts by operation. */
export function loadSums(summary: Summary, signal: AbortSignal): Promise<Total[][]> {
  const start = Math.max(1, Math.floor(Number(summary.startTimeUnixNano) / 1e9) - 1)
  const end = start + Math.ceil(Number(summary.durationNanos) / 1e9) + 3
  const load = async (aggregate: string, unit: number): Promise<Total[]> => {
    const q = `{ trace:id = "${summary.traceId}" } | ${aggregate} by(resource.service.name, name) | topk(${LISTED}) with(extrapolate=false)`
    const { series = [] } = await fetchJson<{ series?: { labels?: OtlpAttribute[]; value?: number }[] }>(
      apiUrl('metrics/query', { q, start, end }),
      signal,
    )
    return series.map(({ labels = [], value = 0 }) => {
      const [service = '', name = ''] = ['resource.service.name', 'name'].map(
        (wanted) => labels.find(({ key }) => key === wanted)?.value?.stringValue,
      )
      return { service, name, time: value * unit }
    })
  }
  return Promise.all([
    load('sum_over_time(span:criticalTime)', 1e9),
    load('sum_over_time(duration)', 1e9),
    load('count_over_time()', 1),
  ])
}
