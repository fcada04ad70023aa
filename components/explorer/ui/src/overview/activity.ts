/** Finds the time that has data, of all spans and of each service. Rates are divided by it. */
import { byClause, rangeQuery, stepFor, sum, type Chart, type Series } from '../api/metrics'
import { metricsQuery } from '../query'
import { lengthOf, type Range } from '../range'
import { cutoffSeconds } from '../server'
import { SERVICE, VERSION } from './groups'

/** From the first to the last interval that has spans. */
export interface Life extends Range {
  intervals: number
  spans: number
}

export interface Activity {
  /** The range, as far as the server can have spans of it. */
  whole: Range
  /** The part of it that has data. */
  time: Range
  services: Map<string, Range>
  /** Spans by service and version. */
  versions: Chart
}

/** Fewer intervals with spans than this say nothing about when a service ran. */
const LEAST = 3
/** A service that began within so many intervals is looked at in finer ones. */
const YOUNG = 12
const ROUNDS = 3
const MINUTE = 60
/** In a range of this length, minutes are exact enough. */
const LONG = 20 * MINUTE

export function lifeOf({ times, step }: Chart, series: Series[]): Life | undefined {
  const counts = times.map((_, i) => sum(series.map(({ values }) => values[i] ?? 0)))
  const busy = times.filter((_, i) => counts[i])
  const [first, end] = [busy[0], busy.at(-1)]
  if (first === undefined || end === undefined) return undefined
  return { start: first - step, end, intervals: busy.length, spans: sum(counts) }
}

/**
 * `whole` without a silence at either end. A rare job is silent most of the time, so only an unusual silence counts, and of
 * that only the part in which `others` had spans.
 */
export function trim(whole: Range, life: Life | undefined, others = whole): Range {
  if (!life || life.intervals < LEAST) return whole
  const usual = lengthOf(life) * Math.max(0.1, LEAST / life.intervals)
  const isNew = life.start - Math.max(whole.start, others.start) > usual
  // The newest spans are still in their exporter, which matters to a short life.
  const hasEnded = Math.min(whole.end, others.end) - life.end > (isNew && life.intervals >= YOUNG ? 0 : usual)
  return { start: isNew ? life.start : whole.start, end: hasEnded ? life.end : whole.end }
}

/** Shorter silences come from the delay of exporters, and are not worth a word. */
const notable = (whole: Range): number => Math.min(MINUTE, lengthOf(whole) / 4)
export const beginsLate = (time: Range, whole: Range): boolean => time.start - whole.start > notable(whole)
export const endsEarly = (time: Range, whole: Range): boolean => whole.end - time.end > notable(whole)

function livesOf(chart: Chart): Map<string, Life | undefined> {
  const series = new Map<string, Series[]>()
  for (const one of chart.series) {
    const service = one.labels[SERVICE] ?? ''
    series.set(service, [...(series.get(service) ?? []), one])
  }
  return new Map([...series].map(([service, own]) => [service, lifeOf(chart, own)]))
}

/** One query, unless the data, or those of a new service, fill too few of its intervals to tell when they began. */
export async function findActivity(whole: Range, count: (range: Range) => Promise<Chart>): Promise<Activity> {
  let range = whole
  let chart = await count(range)
  let versions = chart
  let all = lifeOf(chart, chart.series)
  const lives = livesOf(chart)
  for (let round = 1; round < ROUNDS && all && all.spans >= LEAST; round++) {
    const data = { start: Math.max(range.start, all.start), end: Math.min(range.end, all.end) }
    const isShort = chart === versions && lengthOf(data) <= lengthOf(range) / 2
    const recent = (chart.times.at(-1) ?? 0) - YOUNG * chart.step
    const young = [...lives].filter(([, life]) => life && life.start >= recent && life.spans >= YOUNG)
    const first = Math.min(...young.map(([, life]) => life?.start ?? recent))
    range = isShort ? data : { start: Math.max(range.start, first), end: range.end }
    if (lengthOf(range) <= 0 || stepFor(range) >= chart.step) break
    chart = await count(range)
    const finer = livesOf(chart)
    for (const [service] of isShort ? finer : young) lives.set(service, finer.get(service))
    if (isShort) [versions, all] = [chart, lifeOf(chart, chart.series)]
  }
  const time = trim(whole, all)
  const services = new Map([...lives].map(([service, life]) => [service, trim(time, life, all)]))
  return { whole, time, services, versions }
}

/** The rollup of a block with many series may lack versions, and intervals below a minute. `coarse` does without both. */
export function loadActivity(
  query: string,
  range: Range,
  signal: AbortSignal,
  coarse: boolean = false,
): Promise<Activity> {
  const newest = Math.ceil(Date.now() / 1000 - cutoffSeconds())
  const counting = metricsQuery(
    query,
    '',
    `count_over_time()${byClause(coarse ? [SERVICE] : [SERVICE, VERSION])}`,
  )
  const stepOf = (part: Range): number =>
    Math.max(stepFor(part), coarse && lengthOf(part) >= LONG ? MINUTE : 0)
  return findActivity(
    { start: range.start, end: newest > range.start ? Math.min(range.end, newest) : range.end },
    (part) => rangeQuery(counting, part, signal, { unfinished: true, step: stepOf(part) }),
  )
}

export const timeOf = ({ services, time }: Activity, service: string): Range => services.get(service) ?? time

/** What charts cover if the data fill at most half of the range. The end stays if it can, so that an outage shows. */
export function fitted({ whole, time }: Activity): Range | undefined {
  const end = whole.end - time.end > Math.max(MINUTE, lengthOf(time)) ? time.end : whole.end
  const range = { start: Math.max(whole.start, Math.min(time.start, end - MINUTE)), end }
  return lengthOf(range) <= lengthOf(whole) / 2 ? range : undefined
}
