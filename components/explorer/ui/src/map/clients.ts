/** The edges of client spans that call a service or an external peer. */
import { sum } from '../api/metrics'
import { allOf } from '../traceql'
import {
  among,
  assignAnswers,
  lacksAnswers,
  readAnswers,
  readAnswersOfFew,
  servicesBelow,
  setAnswerP95,
  unanswered,
} from './answers'
import { callCondition, peerOf, serviceOf, setCallP95, type Call, type Naming } from './calls'
import { addDirectCalls, callerOf, findDirectCalls, isFromStep } from './direct'
import type { Graph, MapNode } from './graph'
import { sampleHosts, type HostShare } from './hosts'
import { amongServices, groupCondition, SERVICE } from './labels'
import { withoutPort } from './peers'
import { fieldOf, type Reader, type Side } from './reader'
import { setRejected } from './rejected'
import { withErrors } from './stats'
import { withoutWrappers } from './wrappers'

/** Fewer unanswered calls than this share make no node of their own: the newest answers are still being exported. */
const NOTABLE = 0.05

const hostNode = (graph: Graph, { call, service, host }: HostShare): MapNode =>
  service === undefined ? graph.peer(serviceOf(call), host) : graph.node('service', service)

const calleesOf = (graph: Graph, call: Call, hosts: HostShare[]): Set<MapNode> =>
  new Set([
    ...call.answers.map((answer) => graph.node('service', serviceOf(answer))),
    ...hosts.map((share) => hostNode(graph, share)),
  ])

/** A call with one callee is its edge, with the spans that never arrived. Of several, each has what it has answered. */
export function addCall(graph: Graph, call: Call, hosts: HostShare[] = []): void {
  const from = graph.node('service', serviceOf(call))
  const spans = callCondition(call, 'span')
  const [callee, another] = calleesOf(graph, call, hosts)
  if (callee && !another) {
    graph.connect(from, callee, call.stats, spans, { estimated: call.answers.length === 0 })
    return
  }
  for (const answer of call.answers) {
    const handlers = allOf(groupCondition(answer.literals, [SERVICE]), callCondition(call, 'parent'))
    const stats = { ...answer.stats, rejected: withErrors(call.stats, answer.stats.errors).rejected }
    graph.connect(from, graph.node('service', serviceOf(answer)), stats, handlers, { side: 'parent' })
  }
  const [rest, peer] = [unanswered(call), peerOf(call)]
  for (const share of hosts) {
    const { count, errors } = share
    graph.connect(from, hostNode(graph, share), { ...withErrors(rest, errors), count }, spans, {
      estimated: true,
    })
  }
  if (peer !== undefined && lacksAnswers(call, NOTABLE))
    graph.connect(from, graph.peer(from.name, peer), rest, spans, {
      estimated: call.isPart || call.answers.length > 0,
    })
  else from.unknownCalls += rest.count - sum(hosts.map(({ count }) => count))
}

type Calls = [Naming, Call[]]

/**
 * Sets the answers of all calls or, for one `service`, of its own calls and by its own spans. With `strays`, returns the services whose
 * handlers may be below other spans than calls, or undefined if any may be.
 */
async function setAnswers(
  reader: Reader,
  clients: Calls[],
  service: string | undefined,
  strays: boolean,
): Promise<string[] | undefined> {
  const some = (isWanted: (call: Call) => boolean): Calls[] =>
    clients
      .map(([naming, calls]): Calls => [naming, calls.filter(isWanted)])
      .filter(([, { length }]) => length > 0)
  const [own, others] = [
    some((call) => serviceOf(call) === service),
    some((call) => serviceOf(call) !== service),
  ]
  const ofService = (side: Side): string =>
    amongServices(fieldOf(side, SERVICE), service === undefined ? [] : [service])
  const found = await Promise.all([
    ...own.map(async ([naming, calls], i) =>
      assignAnswers(naming, calls, await readAnswersOfFew(reader, naming, ofService, strays && i === 0)),
    ),
    ...others.map(async ([naming, calls], i) =>
      assignAnswers(naming, calls, await readAnswers(reader, naming, ofService('span'), strays && i === 0)),
    ),
    strays && service !== undefined && own.length === 0 ? servicesBelow(reader, service) : [],
  ])
  if (others.length > 0) return found.flat()
  return service === undefined ? undefined : [service, ...found.flat()]
}

/** The calls that a service makes, answers or is named by. Other handlers are not read. */
async function callsAround(
  graph: Graph,
  reader: Reader,
  [naming, calls]: Calls,
  service: string,
): Promise<Call[]> {
  const isNamed = (call: Call, peer = peerOf(call)): boolean =>
    peer !== undefined &&
    [peer, withoutPort(peer), graph.addresses.service(serviceOf(call), peer)].includes(service)
  const incoming = calls.filter(
    (call) => serviceOf(call) !== service && (call.answers.length > 0 || isNamed(call)),
  )
  // What this service has not answered has either never arrived, or has gone to another one at the same address.
  // The query names all incoming calls, so that a refresh sends the same text and finds its results in the server's cache.
  if (incoming.some((call) => lacksAnswers(call)))
    assignAnswers(naming, incoming, await readAnswersOfFew(reader, naming, (side) => among(incoming, side)))
  return [...calls.filter((call) => serviceOf(call) === service), ...incoming]
}

async function addNaming(graph: Graph, reader: Reader, [naming, calls]: Calls): Promise<void> {
  const shares = naming.type === 'url' ? await sampleHosts(reader, naming, calls) : []
  const hostsOf = (call: Call): HostShare[] => shares.filter((share) => share.call === call)
  const divided = calls.filter((call) => calleesOf(graph, call, hostsOf(call)).size > 1)
  await Promise.all([setCallP95(reader, naming, calls), setAnswerP95(reader, naming, divided)])
  for (const call of calls) addCall(graph, call, hostsOf(call))
}

/**
 * Adds the calls between services and to external peers: all, or those from and to one `service`. To compare every span with its parent
 * is costly. So if `unserved` is given, only these services without handlers are compared, and those with stray handlers.
 */
export async function addClients(
  graph: Graph,
  reader: Reader,
  clients: Calls[],
  service: string | undefined,
  unserved: string[] | undefined,
): Promise<void> {
  const strays = await setAnswers(reader, clients, service, unserved !== undefined)
  const { answering, edges } = await findDirectCalls(
    reader,
    unserved && strays && [...unserved, ...strays],
    service,
  )
  for (const [naming] of clients) naming.answering = answering
  if (answering.length > 0) await setAnswers(reader, clients, service, false)
  for (const [, calls] of clients) graph.addresses.addAnswers(calls)
  const stepping = unserved && edges.filter(isFromStep).map(callerOf)
  const shown = await Promise.all(
    clients.map(async ([naming, all]): Promise<Calls> => {
      await graph.addresses.lookBack(reader, naming, all)
      const calls = service === undefined ? all : await callsAround(graph, reader, [naming, all], service)
      return [naming, await withoutWrappers(reader, naming, calls, stepping)]
    }),
  )
  await Promise.all([
    addDirectCalls(graph, reader, edges),
    setRejected(
      reader,
      shown.flatMap(([, calls]) => calls),
    ),
  ])
  await Promise.all(shown.map((calls) => addNaming(graph, reader, calls)))
}
