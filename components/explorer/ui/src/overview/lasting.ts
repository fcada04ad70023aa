/** Finds a rise that lasts until the end of a chart. It reads only what the overview has drawn, so it costs no query. */
import { sum } from '../api/metrics'

export interface Rise {
  /** The first interval of it. */
  place: number
  /** The medians of the intervals before it, and since. */
  before: number
  since: number
}

const FACTOR = 2
/** Seconds that a rise, and the time before it, must have. */
const [LASTS, PRECEDED] = [60, 120]
/** The share of its intervals that must be high. */
const STEADY = 0.8
/** How likely so many high intervals may be, going by those before. */
const CHANCE = 0.002

const median = (values: number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0

/** A value is high if it has doubled, and grown by `least`. Intervals without a value do not count. */
export function findRise(line: (number | null)[], step: number, least: number): Rise | undefined {
  const places = line.flatMap((value, i) => (value === null ? [] : [i]))
  const values = places.map((i) => line[i] ?? 0)
  let best: { rise: Rise; score: number } | undefined
  for (let i = Math.ceil(PRECEDED / step); i <= values.length - Math.max(2, LASTS / step); i++) {
    const [earlier, later] = [values.slice(0, i), values.slice(i)]
    const before = median(earlier)
    const isHigh = (value: number = 0): boolean => value >= Math.max(FACTOR * before, before + least)
    const [noise = 0, high = 0] = [earlier, later].map((some) => sum(some.map((one) => Number(isHigh(one)))))
    const score = 2 * high - later.length
    if (
      isHigh(later[0]) &&
      isHigh(later.at(-1)) &&
      high >= STEADY * later.length &&
      ((noise + 0.5) / (i + 1)) ** high < CHANCE &&
      score > (best?.score ?? 0)
    )
      best = { rise: { place: places[i] ?? 0, before, since: median(later) }, score }
  }
  return best?.rise
}
