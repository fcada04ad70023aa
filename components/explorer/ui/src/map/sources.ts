/** The edges to databases, and to and from queues. */
import { DATABASE, hasAny, ofSpan, unset } from '../semconv/conditions'
import {
  DATABASE_NAME,
  HOST,
  MESSAGING_DESTINATION,
  MESSAGING_OPERATION,
  MESSAGING_SYSTEM,
  RECEIVE_OPERATIONS,
} from '../semconv/table'
import { SENDS_STATEMENT } from '../semconv/waits'
import { allOf } from '../traceql'
import type { Graph } from './graph'
import { amongServices, groupCondition, isName, isSet, SERVICE, unnamed } from './labels'
import { peerName, withPort } from './peers'
import type { Reader } from './reader'

/** Spans that talk to a database or a queue. The target is named by the first of `names` that a span has. */
interface Source {
  kind: 'database' | 'queue'
  condition: string
  systems: string[]
  names: string[]
  /** The data flows to the service. */
  incoming?: boolean
  /** Counts only where no other source has made the edge. */
  fallback?: boolean
}

function queue(spans: string): Source {
  const [systems, names] = [ofSpan(MESSAGING_SYSTEM), ofSpan(MESSAGING_DESTINATION)]
  return { kind: 'queue', condition: `${spans} && ${hasAny([...systems, ...names])}`, systems, names }
}

const [OPERATIONS, RECEIVE] = [ofSpan(MESSAGING_OPERATION), `"${RECEIVE_OPERATIONS.join('|')}"`]
const RECEIVES = OPERATIONS.map((attribute) => `${attribute} =~ ${RECEIVE}`).join(' || ')
const PROCESSES = OPERATIONS.map((attribute) => `(${attribute} = nil || ${attribute} !~ ${RECEIVE})`).join(
  ' && ',
)

const SOURCES: Source[] = [
  // Beside host and port, a query has room for one attribute of the system.
  ...DATABASE.map((system, i): Source => ({
    kind: 'database',
    condition: allOf('kind = client', `${system} != nil`, ...unset(DATABASE.slice(0, i))),
    systems: [system],
    names: ofSpan([...HOST, ...DATABASE_NAME]),
  })),
  queue('kind = producer'),
  { ...queue(`kind = consumer && ${PROCESSES}`), incoming: true },
]

/** A service that polls may have no spans that process its messages. If it has both, each message would count twice. */
const POLLS: Source = {
  ...queue(`(kind = client || kind = consumer) && (${RECEIVES})`),
  incoming: true,
  fallback: true,
}

/** A query takes one name at a time. The next one is asked for only if some spans lack this one. */
async function addSource(graph: Graph, reader: Reader, source: Source, ofService: string): Promise<void> {
  const lacking: string[] = []
  for (const [i, name] of source.names.entries()) {
    const condition = allOf(source.condition, ...lacking)
    // A failed wait stands for a call that never arrived. A database that is down has no others.
    const calls = allOf(condition, source.kind === 'database' ? `(${SENDS_STATEMENT} || status = error)` : '')
    const by = [SERVICE, ...source.systems, ...withPort(name)]
    const groups = await reader.count(allOf(ofService, calls), by)
    const named = groups.filter(({ labels }) => isName(labels[name]) || i === source.names.length - 1)
    await reader.setP95(named, allOf(ofService, calls), by)
    for (const { labels, literals, stats } of named) {
      const system = source.systems.map((key) => labels[key]).find(isSet) ?? ''
      const own = isName(labels[name]) && peerName(withPort(name).map((key) => labels[key]))
      const service = graph.node('service', labels[SERVICE] ?? '')
      const target = graph.node(source.kind, own || system, system)
      const [from, to] = source.incoming ? [target, service] : [service, target]
      if (source.fallback && graph.edge(from, to)) continue
      graph.connect(from, to, stats, allOf(calls, groupCondition(literals, by)))
      target.conditions.add(allOf(condition, groupCondition(literals, by.slice(1))))
    }
    if (named.length === groups.length) return
    const mayBeEmpty = groups.some(({ labels }) => labels[name] === '')
    lacking.push(unnamed(name, mayBeEmpty))
  }
}

/** Adds the edges of all services, or of one. */
export async function addSources(graph: Graph, reader: Reader, service: string | undefined): Promise<void> {
  const ofService = service === undefined ? '' : amongServices(SERVICE, [service])
  await Promise.all(SOURCES.map((source) => addSource(graph, reader, source, ofService)))
  await addSource(graph, reader, POLLS, ofService)
}
