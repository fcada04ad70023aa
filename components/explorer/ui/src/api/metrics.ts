import { metricsQuery, unweighted, withHint } from '../query'
import type { Range } from '../range'
import { settings } from '../server'
import { valueText, type OtlpAttribute } from '../trace/otlp'
import { quote } from '../traceql'
import { apiUrl, fetchJson } from './client'
import { reportPartial, type Status } from './partial'

export type Labels = Record<string, string>

export interface Series {
  labels: Labels
  /** The labels' values as they stand in a query. */
  literals: Labels
  /** One value for each time; null where the server has none. */
  values: (number | null)[]
}

export interface Chart {
  /** Unix seconds: the end of each interval. */
  times: number[]
  step: number
  series: Series[]
}

interface Answer extends Status {
  series?: {
    labels?: OtlpAttribute[]
    value?: number
    samples?: { timestampMs?: string; value?: number }[]
  }[]
}

/** From 10 s on they are multiples of it, so that the server can answer from rollups. */
const STEPS = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 900, 1800, 3600]
const POINTS = 120
const DAY = 86400
const ROLLUP = 10

/** Metrics reach less far back than searches. The newest part of the range that they take. */
export function metricsRange({ start, end }: Range): Range {
  const longest = settings.value?.limits.metrics_max_duration_seconds || DAY
  return { start: Math.max(start, end - longest), end }
}

/** Rollups answer a query for one value only if its range begins at a multiple of their interval. */
export const aligned = ({ start, end }: Range): Range => ({ start: Math.ceil(start / ROLLUP) * ROLLUP, end })

/** At a low `rate`, steps of a few seconds would have one span or none, and show nothing but chance. */
export function stepFor({ start, end }: Range, rate = Infinity): number {
  const calm = STEPS.findLast((step) => step <= Math.min(ROLLUP, (end - start) / 12, 30 / rate)) ?? 1
  return STEPS.find((step) => step >= calm && (end - start) / step <= POINTS) ?? 3600
}

const readLabels = (labels: OtlpAttribute[] = []): Labels =>
  Object.fromEntries(labels.map((label) => [label.key ?? '', valueText(label.value)]))

export const sum = (values: (number | null)[]): number =>
  values.reduce<number>((total, value) => total + (value ?? 0), 0)

/**
 * Values over time. The server's first sample reaches back before the range and is left out. So is an interval that has
 * not ended, as it would look like a drop, unless it is the only one with data or `unfinished` asks for it.
 */
export async function rangeQuery(
  query: string,
  range: Range,
  signal: AbortSignal,
  options: { unfinished?: boolean; maxSeries?: number; step?: number } = {},
): Promise<Chart> {
  const step = options.step ?? stepFor(range)
  const answer = await fetchJson<Answer>(
    apiUrl('metrics/query_range', {
      q: withHint(query, 'exemplars=false'),
      ...range,
      step,
      maxSeries: options.maxSeries,
    }),
    signal,
  )
  reportPartial(answer, signal)
  const start = Math.floor(range.start / step) * step
  const times = Array.from(
    { length: Math.ceil((range.end - start) / step) },
    (_, i) => start + (i + 1) * step,
  )
  const series = (answer.series ?? []).map(({ labels, samples = [] }) => {
    const values: (number | null)[] = times.map(() => null)
    for (const sample of samples) {
      const place = (Number(sample.timestampMs) / 1000 - start) / step - 1
      if (place >= 0 && place < values.length) values[place] = sample.value ?? 0
    }
    return { labels: readLabels(labels), literals: readLiterals(labels), values }
  })
  const hasEarlierData = series.some(({ values }) => values.slice(0, -1).some(Boolean))
  if (range.end % step !== 0 && hasEarlierData && !options.unfinished) {
    times.pop()
    for (const { values } of series) values.pop()
  }
  return { times, step, series }
}

export interface Value {
  labels: Labels
  /** The labels' values as they stand in a query. */
  literals: Labels
  value: number
}

/** Statuses, kinds and durations are words of the language, texts have quotes, and the rest stands as it is. */
const readLiterals = (labels: OtlpAttribute[] = []): Labels =>
  Object.fromEntries(
    labels.map(({ key = '', value }) => {
      const text = valueText(value)
      return [
        key,
        value?.stringValue === undefined || /^(parent:)?(status|kind|duration|traceDuration)$/.test(key)
          ? text
          : quote(text),
      ]
    }),
  )

/** One value for the whole range. A caller that itself deals with `pageSize` or more series gets no warning of the series limit. */
export async function instantQuery(
  query: string,
  { start, end }: Range,
  signal: AbortSignal,
  pageSize: number = Infinity,
): Promise<Value[]> {
  const answer = await fetchJson<Answer>(apiUrl('metrics/query', { q: query, start, end }), signal)
  const isFull = (answer.series ?? []).filter(({ value }) => value).length >= pageSize
  if (!isFull || !answer.message?.includes('series limit')) reportPartial(answer, signal)
  return (answer.series ?? []).map(({ labels, value = 0 }) => ({
    labels: readLabels(labels),
    literals: readLiterals(labels),
    value,
  }))
}

/** How many spans an estimate rests on. */
export async function storedSpans(query: string, range: Range, signal: AbortSignal): Promise<number> {
  const counts = await instantQuery(metricsQuery(unweighted(query), '', 'count_over_time()'), range, signal)
  return sum(counts.map(({ value }) => value))
}

/** Identifies the group of a series. The server leaves out trailing labels that have no value. */
export const groupKey = (labels: Labels, by: string[]): string =>
  by.map((attribute) => labels[attribute] ?? 'nil').join('\0')

export const byClause = (by: string[]): string => (by.length > 0 ? ` by(${[...new Set(by)].join(', ')})` : '')

const quantileQuery = (query: string, quantiles: number[], by: string[]): string =>
  metricsQuery(query, '', `quantile_over_time(duration, ${quantiles.join(', ')})${byClause(by)}`)

/** Quantiles of the duration, in seconds. */
export const instantQuantiles = (
  query: string,
  quantiles: number[],
  by: string[],
  range: Range,
  signal: AbortSignal,
): Promise<Value[]> => instantQuery(quantileQuery(query, quantiles, by), range, signal)

/** The same over time. An interval without spans has no value, although the server says 0. */
export async function rangeQuantiles(
  query: string,
  quantiles: number[],
  by: string[],
  range: Range,
  step: number,
  signal: AbortSignal,
): Promise<Chart> {
  const chart = await rangeQuery(quantileQuery(query, quantiles, by), range, signal, { step })
  for (const one of chart.series) one.values = one.values.map((value) => value || null)
  return chart
}
