/** Compares the instances and versions of each service with each other. Among all spans, one instance is too small a share to stand out. */
import { byClause, instantQuery, sum, type Value } from '../api/metrics'
import { isSet } from '../map/labels'
import { metricsQuery } from '../query'
import type { Range } from '../range'
import type { Difference } from './differences'
import { SERVICE, VERSION } from './groups'

const FIELDS = ['resource.k8s.pod.name', 'resource.service.instance.id', VERSION]
/** A value stands out with so many requests, and a share that is so much larger. */
const [LEAST, NOTABLE] = [10, 0.2]

export interface Replica extends Difference {
  service: string
}

export const countReplicas = (requests: string, range: Range, signal: AbortSignal): Promise<Value[]> =>
  instantQuery(
    metricsQuery(requests, '', `count_over_time()${byClause([SERVICE, ...FIELDS])}`),
    range,
    signal,
  )

/** The values that have more of their service's requests among `some` than among the rest of `all`, the clearest first. */
export function oddReplicas(some: Value[], all: Value[]): Replica[] {
  const total = (values: Value[] = []): number => sum(values.map(({ value }) => value))
  const serviceOf = ({ labels }: Value): string => labels[SERVICE] ?? ''
  const everywhere = Map.groupBy(all, serviceOf)
  const found = [...Map.groupBy(some, serviceOf)].flatMap(([service, own]) => {
    const every = everywhere.get(service) ?? []
    const rest = total(every) - total(own)
    // A pod and its instance ID say the same.
    const instance = FIELDS.find((field) => own.some(({ labels }) => isSet(labels[field])))
    return [...new Set([instance ?? VERSION, VERSION])].flatMap((attribute) =>
      [...Map.groupBy(own, ({ labels }) => labels[attribute])].flatMap(([value, parts]): Replica[] => {
        const count = total(parts)
        const baseline = Math.max(0, total(every.filter(({ labels }) => labels[attribute] === value)) - count)
        const [selected, others] = [count / total(own), baseline / rest]
        if (!isSet(value) || count < LEAST || rest < LEAST || selected - others < NOTABLE) return []
        const literal = parts[0]?.literals[attribute] ?? ''
        return [{ service, attribute, value, literal, selected, others, count, baseline, same: [] }]
      }),
    )
  })
  const lead = ({ selected, others }: Replica): number => (selected ?? 0) - (others ?? 0)
  return found.sort((a, b) => lead(b) - lead(a))
}
