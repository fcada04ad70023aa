import type { Chart } from '../api/metrics'

/** The first spans of a new version of a service. */
export interface Deploy {
  service: string
  version: string
  /** Unix seconds. */
  at: number
}

/** Seconds. Versions that run side by side do not send their first spans at the same moment. */
const EARLIER = 30

/** A version that begins within the range, of a service that had another one before. */
export function deploys(chart: Chart): Deploy[] {
  const firsts = chart.series
    .map(({ labels, values }) => ({
      service: labels['resource.service.name'] ?? '',
      version: labels['resource.service.version'] ?? 'nil',
      first: values.findIndex((value) => (value ?? 0) > 0),
    }))
    .filter(({ first, version }) => first >= 0 && version !== 'nil')
  return firsts
    .filter(
      ({ service, first }) =>
        first > 1 &&
        firsts.some((other) => other.service === service && (first - other.first) * chart.step >= EARLIER),
    )
    .map(({ service, version, first }) => ({ service, version, at: (chart.times[first] ?? 0) - chart.step }))
    .sort((a, b) => b.at - a.at)
}
