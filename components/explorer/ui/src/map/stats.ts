import { loadCounts, loadQuantiles, type Counted } from '../api/figures'
import type { Labels } from '../api/metrics'
import type { Range } from '../range'

/** Counts are fractional when spans have sampling weights. */
export interface Stats {
  count: number
  errors: number
  /** Seconds, as the server has computed them. */
  p95: number
  /** `p95` is the highest of several groups. That of all their spans together cannot be higher. */
  isBound: boolean
}

export interface Group {
  labels: Labels
  stats: Stats
}

export const emptyStats = (): Stats => ({ count: 0, errors: 0, p95: 0, isBound: false })

export function addStats(total: Stats, more: Stats): void {
  total.isBound ||= more.isBound || (total.count > 0 && total.p95 !== more.p95)
  total.count += more.count
  total.errors += more.errors
  total.p95 = Math.max(total.p95, more.p95)
}

/** Count, errors and p95 of the query's spans, grouped by at most four attributes. */
export async function loadStats(
  query: string,
  by: string[],
  range: Range,
  signal: AbortSignal,
): Promise<Group[]> {
  return withQuantiles(await loadCounts(query, by, range, signal), query, by, range, signal)
}

/** The same for groups that are counted already. */
export async function withQuantiles(
  groups: Counted[],
  query: string,
  by: string[],
  range: Range,
  signal: AbortSignal,
): Promise<Group[]> {
  if (groups.length === 0) return []
  const quantile = await loadQuantiles(query, [0.95], by, range, signal)
  return groups.map(({ key, labels, count, errors }) => ({
    labels,
    stats: { count, errors, p95: quantile(key, 0.95), isBound: false },
  }))
}
