/** Which traces an address compares with which. */
import { boxConditions, readBox } from '../overview/heat'
import { IS_ROOT, mayBeRequest } from '../overview/scope'
import { addCondition, inMatchingTraces, spansQuery } from '../query'
import type { Range } from '../range'
import type { Params } from '../route'

/** The parameters of `/api/causes`. Without a range, the baseline is the hour before. */
export interface Sides extends Range {
  q: string
  baselineQ?: string
  baselineStart?: number
  baselineEnd?: number
}

const HOUR = 3600
const DAY = 24 * HOUR

/** `1d` is the same range a day earlier; `from-to` is in Unix seconds. */
export function readBaseline(text: string | undefined, { start, end }: Range): Range | null {
  const days = Number(/^([1-9]\d*)d$/.exec(text ?? '')?.[1])
  if (days > 0) return { start: start - days * DAY, end: end - days * DAY }
  const [from = NaN, to = NaN] = (text ?? '').split('-').map(Number)
  return from > 0 && to > from ? { start: from, end: to } : null
}

/** The time that the server takes for the baseline. */
export const baselineOf = ({ start, baselineStart = start - HOUR, baselineEnd = start }: Sides): Range => ({
  start: baselineStart,
  end: baselineEnd,
})

export const writeBaseline = ({ start, end }: Range): string => `${start}-${end}`

/** A box of the heat map stands against the rest of the range, and a range without one against an earlier time. */
export function readSides(params: Params, range: Range): Sides {
  const q = spansQuery(params['q'] ?? '')
  const box = readBox(params['box'])
  if (box) {
    const { spans } = params
    const requests =
      spans === 'all' ? q : spans === 'entry' ? inMatchingTraces(q, IS_ROOT) : spansQuery(q, mayBeRequest())
    // The heat map's intervals reach beyond the range, and a relative range moves on.
    const within = { start: Math.max(range.start, box.from), end: Math.min(range.end, box.to) }
    return {
      ...(within.start < within.end ? within : { start: box.from, end: box.to }),
      q: boxConditions(box).reduce(addCondition, requests),
      baselineQ: requests,
      baselineStart: range.start,
      baselineEnd: range.end,
    }
  }
  const length = range.end - range.start
  const before = length > HOUR ? { start: range.start - length, end: range.start } : null
  const baseline = readBaseline(params['baseline'], range) ?? before
  return { ...range, q, ...(baseline && { baselineStart: baseline.start, baselineEnd: baseline.end }) }
}
