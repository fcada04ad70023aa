/** How much of its range a map reads. */
import { rangeQuery, stepFor, sum, type Chart } from '../api/metrics'
import { splitQuery, unweighted } from '../query'
import type { Range } from '../range'

/** The map of so many spans takes seconds. */
const MAX_SPANS = 50_000_000
const MANY_SPANS = 1_000_000
/** Up to so many, it takes a fraction of a second to compare every span with its parent. */
const FEW_SPANS = 300_000
const MIN_STEP = 60

/** The range from the interval on in which, counted from its end, the spans exceed `most`. */
export function newestPart(range: Range, { times, step, series }: Chart, most: number): Range {
  let spans = 0
  const countAt = (i: number): number => sum(series.map(({ values }) => values[i] ?? 0))
  const first = times.findLastIndex((_, i) => (spans += countAt(i)) > most)
  const hasOlder = times.some((_, i) => i < first && countAt(i) > 0)
  return hasOlder ? { start: (times[first] ?? 0) - step, end: range.end } : range
}

/** All stored spans count, since a filter on traces does not spare the server from reading the others. */
export async function loadExtent(
  query: string,
  range: Range,
  signal: AbortSignal,
): Promise<{ affordable: Range; hasManySpans: boolean; hasFewSpans: boolean }> {
  const counting = unweighted(`{} | count_over_time() ${splitQuery(query).hints}`)
  const step = Math.max(MIN_STEP, stepFor(range))
  const chart = await rangeQuery(counting, range, signal, { step, unfinished: true })
  const spans = sum(chart.series.flatMap(({ values }) => values))
  return {
    affordable: newestPart(range, chart, MAX_SPANS),
    hasManySpans: spans > MANY_SPANS,
    hasFewSpans: spans <= FEW_SPANS,
  }
}
