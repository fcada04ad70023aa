import type { Chart } from '../api/metrics'

/** The first spans of a new version of a service, or the return to an older one. */
export interface Deploy {
  service: string
  version: string
  /** Unix seconds. */
  at: number
  isRollback?: boolean
}

/** Seconds. Versions that run side by side do not send their first or last spans at the same moment. */
const APART = 30
/** A version has ended if it has missed so many of its usual pauses. */
const PAUSES = 3

/** A version that begins within the range, of a service that had another one before; and an older one that outlasts it. */
export function deploys({ series, times, step }: Chart): Deploy[] {
  const versions = series
    .map(({ labels, values }) => {
      const busy = values.flatMap((value, i) => (value ? [i] : []))
      return {
        service: labels['resource.service.name'] ?? '',
        version: labels['resource.service.version'] ?? 'nil',
        busy,
        first: busy[0] ?? -1,
        last: busy.at(-1) ?? -1,
      }
    })
    .filter(({ first, version }) => first >= 0 && version !== 'nil')
  const startOf = (place: number): number => (times[place] ?? 0) - step
  return versions
    .flatMap(({ service, version, busy, first, last }): Deploy[] => {
      const own = versions.filter((other) => other.service === service)
      const older = own.filter((other) => (first - other.first) * step >= APART)
      if (first <= 1 || older.length === 0) return []
      const deploy = { service, version, at: startOf(first) }
      const silence = Math.max(APART / step, (PAUSES * (last - first + 1)) / busy.length)
      const back = older.find((other) => other.last - last >= silence)
      const isReplaced = own.some(
        (other) => other.first > first && other.first <= last + silence && other.last > last,
      )
      if (!back || isReplaced) return [deploy]
      // An older version that ran on beside the new one is back when that has ended.
      const resumed = back.busy.findLast(
        (i, n) => i > first && i <= last + silence && i - (back.busy[n - 1] ?? i) > 2,
      )
      const at = startOf(resumed ?? back.busy.find((i) => i > last) ?? last)
      return [deploy, { service, version: back.version, at, isRollback: true }]
    })
    .sort((a, b) => b.at - a.at)
}
