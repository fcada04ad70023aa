/** Counts, errors and durations of groups of spans over a whole range. */
import { metricsQuery } from '../query'
import type { Range } from '../range'
import { byClause, groupKey, instantQuantiles, instantQuery, type Labels } from './metrics'

/** Counts are fractional when spans have sampling weights. */
export interface Counted {
  key: string
  labels: Labels
  literals: Labels
  count: number
  errors: number
  kinds: Set<string>
}

export const errorRatio = ({ count, errors }: { count: number; errors: number }): number =>
  count > 0 ? errors / count : 0

/** The groups, the largest first. A query takes five fields, so `kinds` are known only with three attributes or fewer. */
export async function loadCounts(
  query: string,
  by: string[],
  range: Range,
  signal: AbortSignal,
): Promise<Counted[]> {
  const counting = `count_over_time()${byClause([...by, 'status', 'kind'].slice(0, 5))}`
  const values = await instantQuery(metricsQuery(query, '', counting), range, signal)
  const groups = new Map<string, Counted>()
  for (const { labels, literals, value } of values.filter((one) => one.value > 0)) {
    const key = groupKey(labels, by)
    const group = groups.get(key) ?? { key, labels, literals, count: 0, errors: 0, kinds: new Set() }
    groups.set(key, group)
    group.count += value
    if (labels['status'] === 'error') group.errors += value
    group.kinds.add(labels['kind'] ?? '')
  }
  return [...groups.values()].sort((a, b) => b.count - a.count || a.key.localeCompare(b.key))
}

/** A quantile of a group's duration in seconds; 0 if its spans have no duration. */
export type Quantile = (key: string, p: number) => number

export async function loadQuantiles(
  query: string,
  quantiles: number[],
  by: string[],
  range: Range,
  signal: AbortSignal,
): Promise<Quantile> {
  const values = await instantQuantiles(query, quantiles, by, range, signal)
  const found = new Map(
    values.map(({ labels, value }) => [`${Number(labels['p'])} ${groupKey(labels, by)}`, value]),
  )
  return (key, p) => found.get(`${p} ${key}`) ?? 0
}
