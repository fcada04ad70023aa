import { loadQuantiles } from '../api/figures'
import { loadActivity, timeOf, type Activity } from '../overview/activity'
import { isRequest } from '../overview/scope'
import { inMatchingTraces } from '../query'
import { lengthOf, type Range } from '../range'
import {
  ADDRESS,
  callCondition,
  CALLS,
  isSet,
  labelCondition,
  OLD_ADDRESS,
  sampleCallees,
  SERVICE,
  targetOf,
  TARGETS,
  type Answer,
  type Call,
} from './callees'
import { byImportance, edgeCondition, Graph, MAX_CONDITIONS, type MapNode } from './graph'
import { splitByCallee } from './split'
import { addStats, loadStats, type Group } from './stats'

export interface ServiceMap {
  graph: Graph
  activity: Activity
  /** Traces that were read to find out which service answers a call. */
  sampledTraces: number
  /** By service, the calls that are not drawn: no span answers them in the sample, and they name no peer. */
  unknownCalls: Map<string, number>
}

/** Spans that talk to a database or a queue. The target is named by the first of `names` that a span has. */
interface Source {
  kind: 'database' | 'queue'
  condition: string
  system: string
  names: string[]
  /** The data flows to the service. */
  incoming?: boolean
  /** Counts only where no other source has made the edge. */
  fallback?: boolean
}

const DESTINATIONS = ['span.messaging.destination.name', 'span.messaging.destination']
const MESSAGING = 'span.messaging.system'
/** The semantic conventions have renamed most of these attributes; both forms are in use. */
const SOURCES: Source[] = [
  {
    kind: 'database',
    condition: 'kind = client',
    system: 'span.db.system.name',
    names: [ADDRESS, 'span.db.namespace'],
  },
  {
    kind: 'database',
    condition: 'kind = client && span.db.system.name = nil',
    system: 'span.db.system',
    names: [ADDRESS, OLD_ADDRESS, 'span.db.name'],
  },
  { kind: 'queue', condition: 'kind = producer', system: MESSAGING, names: DESTINATIONS },
  { kind: 'queue', condition: 'kind = consumer', system: MESSAGING, names: DESTINATIONS, incoming: true },
]
/** A service that polls may have no consumer spans. If it has both, each message would count twice. */
const POLLS: Source = {
  kind: 'queue',
  condition:
    'kind = client && (span.messaging.operation.type = "receive" || span.messaging.operation = "receive")',
  system: MESSAGING,
  names: DESTINATIONS,
  incoming: true,
  fallback: true,
}

type Measure = (condition: string, by: string[]) => Promise<Group[]>

const unset = (attributes: string[]): string[] => attributes.map((attribute) => `${attribute} = nil`)

/** A query takes one name at a time. The next one is asked for only if some spans lack this one. */
async function addSource(graph: Graph, source: Source, measure: Measure): Promise<void> {
  for (const [i, name] of source.names.entries()) {
    const condition = [source.condition, ...unset(source.names.slice(0, i))].join(' && ')
    const by = [SERVICE, source.system, name]
    const groups = await measure(`${condition} && ${source.system} != nil`, by)
    const named = groups.filter(({ labels }) => isSet(labels[name]) || i === source.names.length - 1)
    for (const { labels, stats } of named) {
      const [system = '', own] = [labels[source.system], labels[name]]
      const service = graph.node('service', labels[SERVICE] ?? '')
      const target = graph.node(source.kind, isSet(own) ? own : system, system)
      const [from, to] = source.incoming ? [target, service] : [service, target]
      if (source.fallback && graph.connects(from, to)) continue
      graph.connect(from, to, stats, `${condition} && ${labelCondition(labels, by)}`)
    }
    if (named.length === groups.length) return
  }
}

async function loadCalls(measure: Measure): Promise<Call[]> {
  const groups = await Promise.all([
    ...TARGETS.map((pair, i) => {
      const named = `(${pair.map((attribute) => `${attribute} != nil`).join(' || ')})`
      return measure([CALLS, ...unset(TARGETS.slice(0, i).flat()), named].join(' && '), [SERVICE, ...pair])
    }),
    measure([CALLS, ...unset(TARGETS.flat())].join(' && '), [SERVICE, 'name']),
  ])
  return groups.flat().map((group) => ({ ...group, answers: [], sampled: false }))
}

/** Adds the edges of a call. False if nothing tells where it leads. */
export function addCall(graph: Graph, call: Call): boolean {
  const from = graph.node('service', call.labels[SERVICE] ?? '')
  // Calls that are known by their name leave out those of the same name that have a target.
  const untargeted = targetOf(call) === undefined ? unset(TARGETS.flat()) : []
  const condition = ['(kind = client || kind = producer)', callCondition(call), ...untargeted].join(' && ')
  const peerNode = (name: string): MapNode =>
    graph.nodes.get(`service:${name}`) ?? graph.node('external', name)
  // A service that answers some calls to a host is also the target of those that it misses.
  const served = new Map(
    call.answers.flatMap(({ host, callee }) => (callee === undefined ? [] : [[host, callee]])),
  )
  const nodeOf = ({ host = '', callee = served.get(host) }: Answer): MapNode =>
    callee === undefined ? peerNode(host.replace(/:\d+$/, '')) : graph.node('service', callee)
  const parts = splitByCallee(
    call.stats,
    call.answers.map((answer) => ({ ...answer, callee: nodeOf(answer) })),
  )
  for (const [callee, stats] of parts) graph.connect(from, callee, stats, condition, parts.size > 1)
  if (parts.size > 0) return true
  const peer = targetOf(call)
  if (peer !== undefined) graph.connect(from, peerNode(peer), call.stats, condition)
  return peer !== undefined
}

/** Edges whose p95 gets a query of its own. */
const MAX_MERGED = 8

/** Quantiles do not add up, so an edge with several kinds of calls has only a bound until the server is asked for it. */
async function measureMerged(graph: Graph, query: string, range: Range, signal: AbortSignal): Promise<void> {
  const merged = [...graph.edges.values()]
    .filter(({ stats, conditions }) => stats.isBound && conditions.length <= MAX_CONDITIONS)
    .sort(byImportance)
  await Promise.all(
    merged.slice(0, MAX_MERGED).map(async (edge) => {
      const quantile = await loadQuantiles(
        inMatchingTraces(query, edgeCondition(edge)),
        [0.95],
        [],
        range,
        signal,
      )
      edge.stats = { ...edge.stats, p95: quantile('', 0.95), isBound: false }
    }),
  )
}

/** The service map of the traces in which the query matches a span. */
export async function loadMap(
  query: string,
  weighted: boolean,
  range: Range,
  signal: AbortSignal,
): Promise<ServiceMap> {
  const graph = new Graph()
  const measure: Measure = (condition, by) => loadStats(inMatchingTraces(query, condition), by, range, signal)
  const [calls, services, activity] = await Promise.all([
    loadCalls(measure),
    measure(isRequest(), [SERVICE]),
    loadActivity(inMatchingTraces(query, 'true'), range, signal),
    ...SOURCES.map((source) => addSource(graph, source, measure)),
  ])
  for (const { labels, stats } of services)
    addStats(graph.node('service', labels[SERVICE] ?? '').stats, stats)
  const [sampledTraces] = await Promise.all([
    sampleCallees(query, calls, weighted, range, signal),
    addSource(graph, POLLS, measure),
  ])
  const unknownCalls = new Map<string, number>()
  for (const call of calls) {
    const service = call.labels[SERVICE] ?? ''
    if (!addCall(graph, call)) unknownCalls.set(service, (unknownCalls.get(service) ?? 0) + call.stats.count)
  }
  await measureMerged(graph, query, range, signal)
  graph.setTimes((service) => lengthOf(timeOf(activity, service)))
  return { graph, activity, sampledTraces, unknownCalls }
}
