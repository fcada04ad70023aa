/** Round values for axes, as many as fit. */
import { tick, zoneOffset } from '../format'
import type { Range } from '../range'

const MINUTES = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 4320, 10_080, 20_160, 43_200]
/** Round lengths of time in seconds, from 1 ns on. */
export const DURATION_STEPS = [
  ...Array.from({ length: 11 }, (_, i) => [1, 2, 5].map((digit) => Number(`${digit}e${i - 9}`)))
    .flat()
    .slice(0, -1),
  30,
  ...MINUTES.map((minutes) => minutes * 60),
]

export interface TimeTick {
  /** Unix seconds. */
  at: number
  text: string
}

const LETTER = 7

/** Round times of the chosen zone, whose labels neither touch each other nor the ends of the axis. */
export function timeTicks({ start, end }: Range, width: number): TimeTick[] {
  const pixels = width / (end - start)
  const text = (at: number, step: number): string =>
    tick(at * 1000, step < 60 ? 0 : Math.max(end - start, 3600) * 1000)
  const room = (step: number): number => text(start, step).length * LETTER
  const step = DURATION_STEPS.find((one) => one >= 1 && one * pixels >= room(one) + Math.max(10, width / 15))
  if (step === undefined || !Number.isFinite(pixels)) return []
  const margin = room(step) / 2 / pixels
  const offset = zoneOffset(start * 1000) * 60
  const ticks: TimeTick[] = []
  for (let at = Math.ceil((start + margin + offset) / step) * step - offset; at <= end - margin; at += step)
    ticks.push({ at, text: text(at, step) })
  return ticks
}

/** Round nanoseconds within `from` and `to` on a linear axis, at most `most` of them. */
export function linearTicks(from: number, to: number, most: number): number[] {
  const step = DURATION_STEPS.map((seconds) => Math.round(seconds * 1e9)).find(
    (nanos) => (to - from) / nanos <= most,
  )
  if (step === undefined) return [from]
  const first = Math.ceil(from / step)
  return Array.from({ length: Math.ceil(to / step) - first }, (_, i) => (first + i) * step)
}

/** Nanoseconds, the roundest first. */
const LOGARITHMIC = [1, 3, 5, 2].flatMap((digit) =>
  [1, 10, 100, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 60e9, 600e9, 3600e9, 36_000e9].map(
    (unit) => digit * unit,
  ),
)

/** Round nanoseconds from `low` to `high` on a logarithmic axis of this height. */
export function logTicks(low: number, high: number, height: number): number[] {
  const least = (high / low) ** (22 / height)
  const ticks: number[] = []
  for (const nanos of LOGARITHMIC) {
    const isFree = ticks.every((other) => Math.max(nanos / other, other / nanos) >= least)
    if (nanos >= low && nanos <= high && isFree) ticks.push(nanos)
  }
  return ticks.sort((a, b) => a - b)
}
