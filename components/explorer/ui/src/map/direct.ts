/**
 * The calls that are no handler below a client or producer span. A proxy may report only a server span or only a client span,
 * and a job only internal spans.
 */
import { HANDLERS, ofSpan, unset } from '../semconv/conditions'
import { MESSAGING_DESTINATION, MESSAGING_SYSTEM } from '../semconv/table'
import { allOf, anyOf } from '../traceql'
import { noCaller, serviceOf, SYSTEMS } from './calls'
import type { Graph } from './graph'
import { amongServices, CALLER, CROSSES, groupCondition, SERVICE } from './labels'
import { fieldOf, type Group, type Reader } from './reader'

const PARENT_KIND = 'parent:kind'
const BY = [CALLER, SERVICE, PARENT_KIND]
const NO_HANDLER = `!(${HANDLERS})`
const NO_MESSAGE = allOf(...unset(ofSpan([...MESSAGING_SYSTEM, ...MESSAGING_DESTINATION])))
/** The calls of databases and queues have their edges already. */
const DIRECT = allOf(
  `(${NO_HANDLER} || (${noCaller('parent')}))`,
  `(kind != consumer || (${NO_MESSAGE}))`,
  ...unset(SYSTEMS.map((field) => fieldOf('parent', field))),
  CROSSES,
)

export interface DirectCalls {
  /** The services in which a span other than a handler answers a client span. */
  answering: string[]
  /** The calls whose parent is no client span, with the figures of the callee's spans. */
  edges: Group[]
}

/** The calls to some services, or to any; all of those, or only the ones from and to one `service`. */
export async function findDirectCalls(
  reader: Reader,
  callees: string[] | undefined,
  service: string | undefined,
): Promise<DirectCalls> {
  if (callees?.length === 0) return { answering: [], edges: [] }
  const around =
    service === undefined ? [] : [SERVICE, CALLER].map((field) => amongServices(field, [service]))
  const groups = await reader.count(allOf(amongServices(SERVICE, callees ?? []), anyOf(around), DIRECT), BY)
  const isAnswer = ({ labels }: Group): boolean => labels[PARENT_KIND] === 'client'
  return { answering: groups.filter(isAnswer).map(serviceOf), edges: groups.filter((one) => !isAnswer(one)) }
}

export const callerOf = ({ labels }: Group): string => labels[CALLER] ?? ''

/** Whether the calling spans may be steps of a client span above them. */
export const isFromStep = ({ labels }: Group): boolean => !/server|consumer/.test(labels[PARENT_KIND] ?? '')

export async function addDirectCalls(graph: Graph, reader: Reader, edges: Group[]): Promise<void> {
  await reader.setP95(edges, allOf(amongServices(SERVICE, edges.map(serviceOf)), DIRECT), BY)
  for (const edge of edges) {
    const [from, to] = [graph.node('service', callerOf(edge)), graph.node('service', serviceOf(edge))]
    graph.connect(from, to, edge.stats, allOf(groupCondition(edge.literals, BY), DIRECT))
  }
}
