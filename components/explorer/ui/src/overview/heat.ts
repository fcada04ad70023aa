import type { Chart } from '../api/metrics'
import type { Condition } from '../query'
import { durationText } from './scope'

/** Counts by time and duration. Buckets are powers of two; `bounds` are their upper ends in nanoseconds. */
export interface Heat {
  times: number[]
  step: number
  bounds: number[]
  /** counts[bucket][time] */
  counts: number[][]
  most: number
  total: number
}

/** A box of the heat map. Times in unix seconds, durations in nanoseconds; it holds what is later than `from` and longer than `low`. */
export interface Box {
  from: number
  to: number
  low: number
  high: number
}

/** All buckets from the lowest to the highest that has spans, empty ones included, so that distances stay true. */
export function readHeat(chart: Chart): Heat {
  const found = new Map<number, number[]>()
  for (const { labels, values } of chart.series) {
    const seconds = Number(labels['__bucket'])
    const counts = values.map((value) => value ?? 0)
    if (seconds > 0 && counts.some((count) => count > 0))
      found.set(Math.round(Math.log2(seconds * 1e9)), counts)
  }
  const powers = [...found.keys()].sort((a, b) => a - b)
  const [lowest = 0, highest = -1] = [powers[0], powers.at(-1)]
  const bounds: number[] = []
  const counts: number[][] = []
  for (let power = lowest; power <= highest; power++) {
    bounds.push(2 ** power)
    counts.push(found.get(power) ?? chart.times.map(() => 0))
  }
  const flat = counts.flat()
  return {
    times: chart.times,
    step: chart.step,
    bounds,
    counts,
    most: flat.reduce((a, b) => Math.max(a, b), 0),
    total: flat.reduce((a, b) => a + b, 0),
  }
}

export const bucketTotal = (heat: Heat, bucket: number): number =>
  heat.counts[bucket]?.reduce((a, b) => a + b, 0) ?? 0

/** Fewer spans than this are outliers. */
const BAND = 10

/**
 * The slowest buckets that have at most `wanted` of the spans, and the share that they have. Buckets are coarse: where that
 * leaves nothing, or only outliers above a slow band, one more is taken. Null if all spans are in one bucket.
 */
export function slowest(heat: Heat, wanted: number): { box: Box; share: number } | null {
  let share = 0
  let low = 0
  for (let bucket = heat.bounds.length - 1; bucket > 0; bucket--) {
    const more = share + bucketTotal(heat, bucket) / heat.total
    // Far above the flank of the usual durations, a thin band is the slow one.
    const isApart =
      share * heat.total >= BAND &&
      bucketTotal(heat, bucket + 1) === 0 &&
      bucketTotal(heat, bucket - 1) > bucketTotal(heat, bucket)
    if (more > wanted && share > 0 && (share >= wanted / 5 || more > 0.5 || isApart)) break
    share = more
    low = heat.bounds[bucket - 1] ?? 0
    if (share > wanted) break
  }
  const box = { from: (heat.times[0] ?? 0) - heat.step, to: heat.times.at(-1) ?? 0, low, high: 0 }
  return low === 0 ? null : { box, share }
}

/** The durations of a box as conditions: longer than `low`, at most `high`. */
export const boxConditions = ({ low, high }: Box): Condition[] => [
  ...(low > 0 ? [{ attribute: 'duration', operator: '>', value: durationText(low) }] : []),
  ...(high > 0 ? [{ attribute: 'duration', operator: '<=', value: durationText(high) }] : []),
]

/** `high` = 0 means no upper end. */
export const writeBox = ({ from, to, low, high }: Box): string => [from, to, low, high].join('-')

export function readBox(text: string | undefined): Box | null {
  const [from = NaN, to = NaN, low = NaN, high = NaN] = (text ?? '').split('-').map(Number)
  return to > from && low >= 0 && high >= 0 ? { from, to, low, high } : null
}
