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
  list: Total[]
  /** They cover all spans, not only those of the summary. */
  isWhole: boolean
}

const LISTED = 100
/** By this share, sums may differ from what the summary knows. */
const TOLERANCE = 0.02

const keyOf = ({ service, name }: Pick<Total, 'service' | 'name'>): string => operationKey(service, name)
const byTime = (a: Total, b: Total): number => b.time - a.time
export const timeOf = (totals: Total[]): number => totals.reduce((sum, { time }) => sum + time, 0)

/** The spans of a summary's list, of which there are `all`. */
export function addUp<T extends Row>(rows: T[], all: number, nanos: (row: T) => string): Totals {
  const totals = new Map<string, Total>()
  for (const row of rows.toSorted((a, b) => Number(nanos(b)) - Number(nanos(a)))) {
    const { service, name, ref: example } = row
    const total = totals.get(keyOf(row)) ?? { service, name, example, time: 0 }
    totals.set(keyOf(row), { ...total, time: total.time + Number(nanos(row)), count: (total.count ?? 0) + 1 })
  }
  return { list: [...totals.values()].sort(byTime), isWhole: rows.length === all }
}

/**
 * Metrics miss spans that are very new or were dropped, and the critical path of a trace that is stored in pieces. So they
 * count only if they add up to what the summary says.
 */
export function addsUp(sums: Total[], expected: number): boolean {
  const share = timeOf(sums) / expected
  return share <= 1 + TOLERANCE && (share >= 1 - TOLERANCE || sums.length === LISTED)
}

/** Sums of all spans, with their counts and the summary's examples. */
export function complete(listed: Totals, sums: Total[], counts: Total[]): Totals {
  const find = (list: Total[], total: Total): Total | undefined =>
    list.find((other) => keyOf(other) === keyOf(total))
  const list = sums
    .filter(({ time }) => time > 0)
    .map((total) => ({
      ...total,
      count: find(counts, total)?.time,
      example: find(listed.list, total)?.example,
    }))
  return { list: list.sort(byTime), isWhole: true }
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
