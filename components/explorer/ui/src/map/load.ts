import { loadCounts } from '../api/figures'
import { loadActivity, timeOf, type Activity } from '../overview/activity'
import { loadRequests } from '../overview/survey'
import { lengthOf, type Range } from '../range'
import { REQUEST_KINDS } from '../semconv/table'
import { anyOf, fitsUrl } from '../traceql'
import { countCalls, serviceOf } from './calls'
import { addClients } from './clients'
import { findDuplicateQueries, type DuplicateQueries } from './duplicates'
import { loadExtent } from './extent'
import { byImportance, Graph, type Edge } from './graph'
import { SERVICE } from './labels'
import { setAliases } from './names'
import { addProducers } from './producers'
import { Reader } from './reader'
import { addSources } from './sources'
import { addStats, emptyStats } from './stats'

export interface ServiceMap {
  /** Differs from that of every other map. */
  key: string
  graph: Graph
  activity: Activity
  /** What all figures cover. */
  range: Range
  /** That is only the newest part of the range that was asked for. */
  isCut: boolean
  /** Without them, the graph has only the edges of databases and queues. */
  hasCalls: boolean
  duplicateQueries: DuplicateQueries[]
}

/** Only the edges of this node need to be complete. */
export interface Focus {
  /** A name. */
  service?: string | undefined
  /** The ID of a node. If there is none, the whole map is loaded. */
  database?: string | undefined
}

let maps = 0

/** Edges whose p95 gets a query of its own. */
const MAX_MERGED = 8

/** Quantiles do not add up, so an edge with several kinds of calls has only a bound until the server is asked for it. */
async function measureMerged(reader: Reader, edges: Edge[]): Promise<void> {
  const merged = edges
    .filter(({ stats, estimated }) => stats.isBound && !estimated)
    .sort(byImportance)
    .flatMap(({ stats, conditions }) => {
      const [side, other] = new Set(conditions.values())
      const all = [...conditions.keys()]
      return !other && fitsUrl(all) ? { stats, side, condition: anyOf(all) } : []
    })
  await Promise.all(
    merged
      .slice(0, MAX_MERGED)
      .map(({ stats, side, condition }) => reader.setP95([{ literals: {}, stats }], condition, [], side)),
  )
}

/** Returns the services that have handlers. */
async function addServices(graph: Graph, reader: Reader, withP95: boolean): Promise<Set<string>> {
  const [counts, requests] = await loadRequests((condition) =>
    loadCounts(reader.spans(condition), [SERVICE], reader.range, reader.signal),
  )
  const groups = counts.map(({ labels, literals, count, errors }) => ({
    labels,
    literals,
    stats: { ...emptyStats(), count, errors },
  }))
  if (withP95) await reader.setP95(groups, requests, [SERVICE])
  for (const group of groups) addStats(graph.node('service', serviceOf(group)).stats, group.stats)
  return new Set(counts.filter(({ kinds }) => REQUEST_KINDS.some((kind) => kinds.has(kind))).map(serviceOf))
}

async function addCalls(
  graph: Graph,
  reader: Reader,
  service: string | undefined,
  unserved: string[] | undefined,
): Promise<void> {
  const [clients, producers] = await Promise.all([
    countCalls(reader, 'client'),
    countCalls(reader, 'producer'),
  ])
  // A peer is external unless a service has its name, so all services come first.
  for (const [, calls] of [...clients, ...producers])
    for (const call of calls) graph.node('service', serviceOf(call))
  await Promise.all([
    addClients(graph, reader, clients, service, unserved),
    ...producers.map((calls) => addProducers(graph, reader, calls, service)),
  ])
}

/** The service map of the traces in which the query matches a span. `whole` reads all of a range with many spans. */
export async function loadMap(
  query: string,
  asked: Range,
  { service, database, whole }: Focus & { whole: boolean },
  signal: AbortSignal,
): Promise<ServiceMap> {
  const { affordable, hasManySpans, hasFewSpans } = await loadExtent(query, asked, signal)
  const range = whole ? asked : affordable
  const [graph, reader] = [new Graph(), new Reader(query, range, signal)]
  const [activity, served] = await Promise.all([
    loadActivity(reader.spans('true'), range, signal, hasManySpans),
    addServices(graph, reader, service === undefined),
    addSources(graph, reader, service),
  ])
  await setAliases(graph, reader, activity.time, database !== undefined && !graph.find(database))
  const focus = service === undefined ? graph.find(database ?? '') : graph.node('service', service)
  const hasCalls = focus?.kind !== 'database'
  const unserved = hasFewSpans ? undefined : [...activity.services.keys()].filter((name) => !served.has(name))
  const [duplicateQueries] = await Promise.all([
    findDuplicateQueries(graph, reader, activity.time),
    hasCalls && addCalls(graph, reader, service, unserved),
  ])
  await measureMerged(reader, graph.edgesOf(focus))
  graph.setTimes((name) => lengthOf(timeOf(activity, name)))
  return {
    key: String(maps++),
    graph,
    activity,
    range,
    isCut: range.start > asked.start,
    hasCalls,
    duplicateQueries,
  }
}
