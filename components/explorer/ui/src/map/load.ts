import { loadCounts, loadQuantiles } from '../api/figures'
import { loadActivity, timeOf, type Activity } from '../overview/activity'
import { loadRequests } from '../overview/survey'
import { inMatchingTraces } from '../query'
import { lengthOf, type Range } from '../range'
import { hasAny, unset } from '../semconv/conditions'
import {
  callCondition,
  CALLS,
  isSet,
  OUTGOING,
  sampleCallees,
  SERVICE,
  targetOf,
  TARGETS,
  type Answer,
  type Call,
} from './callees'
import { findDuplicateQueries, type DuplicateQueries } from './duplicates'
import { byImportance, edgeCondition, Graph, MAX_CONDITIONS, type MapNode } from './graph'
import { addSource, POLLS, SOURCES, type Measure } from './sources'
import { splitByCallee } from './split'
import { addStats, loadStats, withQuantiles, type Stats } from './stats'

export interface ServiceMap {
  graph: Graph
  activity: Activity
  /** Traces that were read to find out which service answers a call. */
  sampledTraces: number
  /** By service, the calls that are not drawn: no span answers them in the sample, and they name no peer. */
  unknownCalls: Map<string, number>
  duplicateQueries: DuplicateQueries[]
}

async function loadCalls(measure: Measure): Promise<Call[]> {
  const groups = await Promise.all([
    ...TARGETS.map((names, i) =>
      measure([CALLS, ...unset(TARGETS.slice(0, i).flat()), hasAny(names)].join(' && '), [SERVICE, ...names]),
    ),
    measure([CALLS, ...unset(TARGETS.flat())].join(' && '), [SERVICE, 'name']),
  ])
  return groups.flat().map((group) => ({ ...group, answers: [], sampled: false }))
}

/** Draws a queue between a producer without a messaging system and its consumers, as far as their own attributes have not. */
function addQueues(graph: Graph, from: MapNode, call: Call, condition: string): void {
  const connect = (source: MapNode, target: MapNode, stats: Stats, estimated: boolean): void => {
    // Only the conditions of calls begin that way.
    const isMeasured = graph.edge(source, target)?.conditions.some((known) => !known.startsWith(OUTGOING))
    if (!isMeasured) graph.connect(source, target, stats, condition, estimated)
  }
  const { answers } = call
  const queues = splitByCallee(
    call.stats,
    answers.map((answer) => ({ ...answer, callee: answer.queue ?? '' })),
  )
  for (const [name, stats] of queues) {
    const queue = graph.node('queue', name)
    connect(from, queue, stats, queues.size > 1)
    const consumers = splitByCallee(
      stats,
      answers.filter((answer) => answer.queue === name && answer.callee !== undefined),
    )
    for (const [service = '', part] of consumers) connect(queue, graph.node('service', service), part, true)
  }
}

/** Adds the edges of a call. False if nothing tells where it leads. */
export function addCall(graph: Graph, call: Call): boolean {
  const from = graph.node('service', call.labels[SERVICE] ?? '')
  // Calls that are known by their name or address leave out those that have a better target.
  const known = TARGETS.findIndex((names) => names.some((name) => isSet(call.labels[name])))
  const better = TARGETS.slice(0, known < 0 ? undefined : known).flat()
  const condition = [OUTGOING, callCondition(call), ...unset(better)].join(' && ')
  if (call.answers.length > 0 && call.answers.every(({ queue }) => queue !== undefined)) {
    addQueues(graph, from, call, condition)
    return true
  }
  const peerNode = (name: string): MapNode =>
    graph.nodes.get(`service:${name}`) ?? graph.node('external', name)
  // A service that answers some calls to a host is also the target of those that it misses.
  const served = new Map(
    call.answers.flatMap(({ host, callee }) => (callee === undefined ? [] : [[host, callee]])),
  )
  const nodeOf = ({ queue = '', host = queue, callee = served.get(host) }: Answer): MapNode =>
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
    loadRequests((condition) =>
      loadCounts(inMatchingTraces(query, condition), [SERVICE], range, signal),
    ).then(([counts, condition]) =>
      withQuantiles(counts, inMatchingTraces(query, condition), [SERVICE], range, signal),
    ),
    loadActivity(inMatchingTraces(query, 'true'), range, signal),
    ...SOURCES.map((source) => addSource(graph, source, measure)),
  ])
  for (const { labels, stats } of services)
    addStats(graph.node('service', labels[SERVICE] ?? '').stats, stats)
  const hasDatabase = [...graph.nodes.values()].some(({ kind }) => kind === 'database')
  const [sampledTraces, duplicateQueries] = await Promise.all([
    sampleCallees(query, calls, weighted, range, signal),
    hasDatabase ? findDuplicateQueries(query, range, signal) : [],
    addSource(graph, POLLS, measure),
  ])
  const unknownCalls = new Map<string, number>()
  for (const call of calls) {
    const service = call.labels[SERVICE] ?? ''
    if (!addCall(graph, call)) unknownCalls.set(service, (unknownCalls.get(service) ?? 0) + call.stats.count)
  }
  await measureMerged(graph, query, range, signal)
  graph.setTimes((service) => lengthOf(timeOf(activity, service)))
  return { graph, activity, sampledTraces, unknownCalls, duplicateQueries }
}
