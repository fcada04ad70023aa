/** Compares the spans below some requests with those below the others. `compare` cannot select spans by an ancestor, so it takes two queries. */
import { instantQuery, type Value } from '../api/metrics'
import { isPipeline, metricsQuery, selectInTraces, splitAnywhere, splitQuery, withHint } from '../query'
import type { Range } from '../range'

/** The descendants of a query's spans that meet a condition. Undefined for a pipeline, which no operator can follow. */
export function below(query: string, condition: string = 'true'): string | undefined {
  const { spans, hints } = splitQuery(query)
  const { others = [], own = spans } = splitAnywhere(spans) ?? {}
  if (isPipeline(own)) return undefined
  return selectInTraces(`${others.join(' && ')} ${hints}`, `(${own}) >> { ${condition} }`)
}

/** One response of `compare` from two that have selected every span: of `some` spans, and of `all`, which include them. */
export function againstTheRest(some: Value[], all: Value[]): Value[] {
  const selection = (values: Value[]): Value[] =>
    values.filter(({ labels }) => labels['__meta_type']?.startsWith('selection'))
  const keyOf = ({ literals }: Value): string => JSON.stringify(Object.entries(literals).sort())
  const counts = new Map(selection(some).map((one) => [keyOf(one), one.value]))
  const rest = selection(all).map((one) => ({
    ...one,
    labels: { ...one.labels, __meta_type: one.labels['__meta_type']?.replace('selection', 'baseline') ?? '' },
    value: Math.max(0, one.value - (counts.get(keyOf(one)) ?? 0)),
  }))
  return [...selection(some), ...rest]
}

/** Each side has the query for its spans, and its time. */
export async function compareBelow(
  sides: Record<'some' | 'all', [spans: string, range: Range]>,
  values: number,
  signal: AbortSignal,
): Promise<Value[]> {
  const count = ([spans, range]: [string, Range]): Promise<Value[]> =>
    instantQuery(
      withHint(metricsQuery(spans, '', `compare({}, ${values})`), 'compared="spans"'),
      range,
      signal,
    )
  return againstTheRest(...(await Promise.all([count(sides.some), count(sides.all)])))
}
