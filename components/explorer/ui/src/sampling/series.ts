/** The samplers' counts by minute, as the lines of charts. */
import { groupColours } from '../overview/groups'
import type { Line } from '../parts/line-chart'
import type { Counts, Stats, Unit } from './api'
import { policyName } from './text'

const MINUTE = 60_000
const SHOWN = 7

/** A policy may have any name, `constructor` too. */
export const keptBy = ({ policies }: Counts, name: string, unit: Unit): number =>
  Object.hasOwn(policies, name) ? (policies[name]?.[unit] ?? 0) : 0

export function statsLines(
  stats: Stats,
  unit: Unit,
): { times: number[]; volume: Line[]; policies: Line[]; rate: Line[] } {
  // The last minute is still filling, and would look like a drop.
  const finished = stats.minutes.slice(0, -1)
  const minutes = finished.some(({ input }) => input.spans > 0) ? finished : stats.minutes
  const since = Date.parse(stats.since)
  const values = (of: (counts: Counts) => number | null): (number | null)[] =>
    minutes.map((minute) => (Date.parse(minute.time) + MINUTE <= since ? null : of(minute)))
  const names = Object.keys(stats.total.policies)
    .filter((name) => keptBy(stats.total, name, unit) > 0)
    .sort((a, b) => keptBy(stats.total, b, unit) - keptBy(stats.total, a, unit))
  const shown = names.slice(0, names.length === SHOWN + 1 ? SHOWN + 1 : SHOWN)
  const rest = names.slice(shown.length)
  const colours = groupColours(shown, ['policy'])
  const policies = shown.map((name, i): Line => ({
    name: policyName(name),
    colour: `service-${colours[i]}`,
    values: values((counts) => keptBy(counts, name, unit)),
  }))
  if (rest.length > 0) {
    const others = values((counts) => rest.reduce((sum, name) => sum + keptBy(counts, name, unit), 0))
    policies.push({ name: `${rest.length} others`, colour: 'muted', values: others, dashed: true })
  }
  const rate = values(({ input, kept }) => (input[unit] > 0 ? kept[unit] / input[unit] : null))
  const { input, kept } = stats.total
  return {
    times: minutes.map(({ time }) => Date.parse(time) / 1000),
    volume: [
      { name: 'input', colour: 'muted', dashed: true, values: values(({ input }) => input[unit]) },
      { name: 'kept', colour: 'accent', values: values(({ kept }) => kept[unit]) },
    ],
    policies,
    rate: [{ name: 'kept', colour: 'accent', values: rate, overall: kept[unit] / (input[unit] || 1) }],
  }
}
