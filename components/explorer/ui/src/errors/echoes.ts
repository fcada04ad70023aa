/**
 * Counts echoes: failed spans that have a failed descendant. Each such query is structural, and counting messages, sources and calls
 * takes several. Coarser counts take one, and often decide which groups consist of echoes.
 */
import { groupKey, type Value } from '../api/metrics'
import { isFilter, splitAnywhere, splitQuery } from '../query'
import { NO_WRITER } from '../semconv/writers'

const [FAILED, FAILED_CONSUMER] = ['{ status = error }', '{ status = error && kind = consumer }']
/** Nobody waits for a consumer, so failures go up to it and no further. Each filter reads only failed spans. */
export const ECHOES: string =
  `((${FAILED_CONSUMER} !>> { status = error && kind != consumer && ${NO_WRITER} }) << ${FAILED}) || ` +
  `({ status = error && ${NO_WRITER} } << (${FAILED_CONSUMER} &>> ${FAILED}))`

/** The failed spans that have a failed descendant. If the query needs other spans to select them, those of all traces count. */
export function echoQuery(query: string): string {
  const { spans, hints } = splitQuery(query)
  const { others = [], own = spans } = splitAnywhere(spans) ?? {}
  const traces = others.length > 0 ? `${others.join(' && ')} && { status = error } | ` : ''
  return `${traces}${ECHOES}${isFilter(own) ? ` | ${own}` : ''} ${hints}`.trim()
}

/** For each count of failures, the fewest and the most of its spans that can be echoes. */
export interface EchoBounds {
  fewest: Value[]
  most: Value[]
}

/** Returns the sum of the values that agree with a given one in some labels. */
function sumBy(values: Value[], by: string[]): (one: Value) => number {
  const sums = new Map<string, number>()
  const sumOf = ({ labels }: Value): number => sums.get(groupKey(labels, by)) ?? 0
  for (const one of values) sums.set(groupKey(one.labels, by), sumOf(one) + one.value)
  return sumOf
}

/** From the counts of `all` failed spans and of the `echoes`, both by some of the labels of `failures`. */
export function echoBounds(failures: Value[], all: Value[], echoes: Value[], by: string[]): EchoBounds {
  const [listed, failed, echoed] = [sumBy(failures, by), sumBy(all, by), sumBy(echoes, by)]
  // Counted without its message, a span whose first exception has no type gets that of a later one.
  const isCovered = (one: Value): boolean => listed(one) < failed(one) + 0.5
  return {
    fewest: failures
      .filter(isCovered)
      .map((one) => ({ ...one, value: Math.max(0, one.value - (failed(one) - echoed(one))) })),
    most: failures.map((one) => (isCovered(one) ? { ...one, value: Math.min(one.value, echoed(one)) } : one)),
  }
}
