import { Addresses } from './addresses'
import { isLocal, withoutPort } from './peers'
import type { Side } from './reader'
import { addStats, emptyStats, type Stats } from './stats'

export type NodeKind = 'service' | 'database' | 'queue' | 'external'

export interface MapNode {
  id: string
  kind: NodeKind
  name: string
  /** The product of a database or queue: `postgresql`, `kafka`. */
  system: string
  /** Other names of a database, such as its `db.namespace`, if they were asked for. */
  aliases?: string[]
  /** For a service, the requests and messages that it handles; for others, the calls to them. */
  stats: Stats
  /** Of a service, for how long it has sent spans. */
  seconds: number
  /** Of a database or queue, TraceQL conditions; a span of any service that uses it meets one of them. */
  conditions: Set<string>
  /** Of a service, the calls that have no edge, because nothing tells where they lead. */
  unknownCalls: number
}

export interface Edge {
  from: MapNode
  to: MapNode
  stats: Stats
  /** The time that its rate is taken over. */
  seconds: number
  /** Some of its calls cannot be told from those to other nodes. They count by a share, and have the p95 of all. */
  estimated: boolean
  /** TraceQL conditions. A call of this edge is a span that meets one of them, or the parent of one. */
  conditions: Map<string, Side>
}

const nodeId = (kind: NodeKind, name: string, system: string): string =>
  [kind, ...(system ? [system] : []), name].join(':')

const edgeKey = (from: MapNode, to: MapNode): string => `${from.id}\0${to.id}`

/** Services, databases and queues, and the calls between them. */
export class Graph {
  readonly nodes = new Map<string, MapNode>()
  readonly edges = new Map<string, Edge>()
  readonly addresses = new Addresses()

  node(kind: NodeKind, name: string, system = ''): MapNode {
    const id = nodeId(kind, name, system)
    const node = this.nodes.get(id) ?? {
      id,
      kind,
      name,
      system,
      stats: emptyStats(),
      seconds: 0,
      conditions: new Set<string>(),
      unknownCalls: 0,
    }
    this.nodes.set(id, node)
    return node
  }

  /** The service that answers at a caller's peer, or that has the name of the peer or of its host, or else an external node. */
  peer(caller: string, name: string): MapNode {
    const answering = this.addresses.service(caller, name)
    if (answering !== undefined) return this.node('service', answering)
    const service = this.nodes.get(`service:${name}`) ?? this.nodes.get(`service:${withoutPort(name)}`)
    return service ?? this.node('external', name)
  }

  /** The node of an address. An ID without a port stands for the busiest node of that host. */
  find(id: string): MapNode | undefined {
    if (id.startsWith('peer:')) return this.findPeer(id.slice('peer:'.length))
    const ofHost = [...this.nodes.values()].filter(
      ({ kind, name, system }) => kind !== 'service' && nodeId(kind, withoutPort(name), system) === id,
    )
    return this.nodes.get(id) ?? ofHost.sort((a, b) => b.stats.count - a.stats.count)[0]
  }

  /** The busiest node that a cause may mean. Its name may have a system before it, a path behind it, and no port. */
  private findPeer(cause: string): MapNode | undefined {
    const peers = [...this.nodes.values()]
      .filter(({ kind }) => kind !== 'service')
      .sort((a, b) => b.stats.count - a.stats.count)
    const named = (text: string): MapNode | undefined =>
      peers.find(({ name, system, aliases = [] }) =>
        [name, withoutPort(name), ...aliases].some(
          (one) =>
            text === `${system} ${one}` || (text === one && (one === name || !system || !isLocal(one))),
        ),
      )
    return (
      named(cause) ?? named(cause.replace(/(:80|:443)?( ?\/.*)?$/, '')) ?? this.nodes.get(`service:${cause}`)
    )
  }

  /** The edges from and to a node, or all. */
  edgesOf(node?: MapNode): Edge[] {
    return [...this.edges.values()].filter(({ from, to }) => !node || from === node || to === node)
  }

  edge(from: MapNode, to: MapNode): Edge | undefined {
    return this.edges.get(edgeKey(from, to))
  }

  connect(
    from: MapNode,
    to: MapNode,
    stats: Stats,
    condition: string,
    { estimated = false, side = 'span' }: { estimated?: boolean; side?: Side } = {},
  ): void {
    const key = edgeKey(from, to)
    const edge = this.edges.get(key) ?? {
      from,
      to,
      stats: emptyStats(),
      seconds: 0,
      estimated: false,
      conditions: new Map<string, Side>(),
    }
    this.edges.set(key, edge)
    addStats(edge.stats, stats)
    edge.estimated ||= estimated
    edge.conditions.set(condition, side)
    if (to.kind !== 'service') addStats(to.stats, stats)
  }

  /** An edge lasts as long as its caller, or as its callee if that has answered the calls within a shorter time. */
  setTimes(secondsOf: (service: string) => number): void {
    for (const node of this.nodes.values()) if (node.kind === 'service') node.seconds = secondsOf(node.name)
    for (const edge of this.edges.values()) {
      const { from, to, stats } = edge
      const isAnswered = to.kind === 'service' && stats.count <= 1.1 * to.stats.count
      edge.seconds = Math.min(from.seconds || to.seconds, isAnswered ? to.seconds : Infinity)
    }
  }
}

export interface Subgraph {
  nodes: MapNode[]
  edges: Edge[]
}

/** A graph up to this size is drawn whole. */
const MAX_NODES = 24
const MAX_EDGES = 30
/** Of a larger graph, as many nodes as fit a screen. */
const SUMMARY_NODES = 17
/** Callers, and callees, of a focused node. */
const MAX_NEIGHBOURS = 12

/** Edges with the most errors first, then the busiest. */
export const byImportance = (a: Edge, b: Edge): number =>
  b.stats.errors - a.stats.errors ||
  b.stats.count - a.stats.count ||
  (a.from.id + a.to.id).localeCompare(b.from.id + b.to.id)

const endsOf = (edges: Iterable<Edge>): Set<MapNode> =>
  new Set([...edges].flatMap(({ from, to }) => [from, to]))

/** All of a small graph. Of a large one the most important edges, each with the busiest path that leads to it. */
export function summary(graph: Graph): Subgraph {
  const all = [...graph.edges.values()].sort(byImportance)
  if (graph.nodes.size <= MAX_NODES && all.length <= MAX_EDGES)
    return { nodes: [...graph.nodes.values()], edges: all }
  const maxNodes = graph.nodes.size <= MAX_NODES ? MAX_NODES : SUMMARY_NODES
  const busiestCaller = new Map<MapNode, Edge>()
  for (const edge of all) {
    if (edge.from !== edge.to && edge.stats.count > (busiestCaller.get(edge.to)?.stats.count ?? 0))
      busiestCaller.set(edge.to, edge)
  }
  let edges = new Set<Edge>()
  for (const edge of all) {
    const grown = new Set(edges)
    for (let step: Edge | undefined = edge; step && !grown.has(step); step = busiestCaller.get(step.from))
      grown.add(step)
    if (grown.size <= MAX_EDGES && endsOf(grown).size <= maxNodes) edges = grown
  }
  const nodes = endsOf(edges)
  const connected = endsOf(all)
  for (const node of graph.nodes.values()) if (!connected.has(node) && nodes.size < maxNodes) nodes.add(node)
  return { nodes: [...nodes], edges: [...edges] }
}

/** A node with its most important callers and callees. */
export function neighbourhood(graph: Graph, node: MapNode): Subgraph {
  const all = [...graph.edges.values()].sort(byImportance)
  const edges = new Set([
    ...all.filter(({ to }) => to === node).slice(0, MAX_NEIGHBOURS),
    ...all.filter(({ from }) => from === node).slice(0, MAX_NEIGHBOURS),
  ])
  return { nodes: [...endsOf(edges).add(node)], edges: [...edges] }
}
