/** The requests of a service by pod or process. */
import { loadCounts, type Counted } from '../api/figures'
import { byClause, groupKey, rangeQuery, type Chart } from '../api/metrics'
import { isSet } from '../map/labels'
import type { Survey } from '../overview/survey'
import { metricsQuery } from '../query'

/** The first of these that any request has names the instances. */
const NAMES = ['resource.k8s.pod.name', 'resource.service.instance.id']
/** Of more instances, rates are taken over the time of the service. */
const MAX_SERIES = 200

export interface Instances {
  by: string
  groups: Counted[]
  /** Tells when each of them ran. */
  chart: Chart | undefined
}

export async function loadInstances(
  { requests, range, step }: Survey,
  signal: AbortSignal,
): Promise<Instances | undefined> {
  const counted = await loadCounts(requests, NAMES, range, signal)
  const by = NAMES.find((field) => counted.some(({ labels }) => isSet(labels[field])))
  if (!by) return undefined
  const groups = new Map<string, Counted>()
  for (const one of counted) {
    const key = groupKey(one.labels, [by])
    const { count = 0, errors = 0 } = groups.get(key) ?? {}
    groups.set(key, { ...one, key, count: count + one.count, errors: errors + one.errors })
  }
  const counting = metricsQuery(requests, '', `count_over_time()${byClause([by])}`)
  const chart =
    groups.size > 1 && groups.size <= MAX_SERIES
      ? await rangeQuery(counting, range, signal, { step, unfinished: true })
      : undefined
  return { by, groups: [...groups.values()], chart }
}
