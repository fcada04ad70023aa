import { expect, test } from 'vitest'
import { quote } from '../traceql'
import { assignAnswers } from './answers'
import { callCondition, namingsOf, type Call } from './calls'
import { addCall } from './clients'
import { newestPart } from './extent'
import { Graph, neighbourhood, summary } from './graph'
import { layOut, NODE } from './layout'
import { peerName, withoutPort } from './peers'
import { ChildReader, Reader } from './reader'
import { addStats, emptyStats, isFailing } from './stats'
import { failureText } from './text'

const stats = (count: number, errors = 0) => ({ ...emptyStats(), count, errors })
function group(service: string, count: number, errors: number, more: Record<string, string> = {}) {
  const labels = { 'resource.service.name': service, ...more }
  const literals = Object.fromEntries(Object.entries(labels).map(([key, value]) => [key, quote(value)]))
  return { labels, literals, stats: stats(count, errors) }
}
/** 100 calls of `web`, of which 10 have failed. */
const call = (
  labels: Record<string, string>,
  ...answers: [service: string, count: number, errors: number][]
): Call => ({
  ...group('web', 100, 10, labels),
  naming: namingsOf('client', [labels])[0]!,
  answers: answers.map((answer) => group(...answer)),
})
const PROXY = { 'span.server.address': 'proxy', 'span.server.port': '81' }
const edgesOf = (graph: Graph) =>
  [...graph.edges.values()].map(({ to, stats, estimated }) => [to.id, stats.count, stats.errors, estimated])

test('the p95 of calls that differ is only a bound', () => {
  const total = emptyStats()
  for (const p95 of [1, 1]) addStats(total, { ...stats(5), p95 })
  expect(total).toMatchObject({ count: 10, p95: 1, isBound: false })
  addStats(total, { ...stats(5), p95: 0.5 })
  expect(total).toMatchObject({ count: 15, p95: 1, isBound: true })
})

test('the rate of an edge is over the time of a new callee, unless the calls are older than its spans', () => {
  const graph = new Graph()
  const web = graph.node('service', 'web')
  for (const [name, calls] of [
    ['new', 36],
    ['instrumented', 2000],
  ] as const) {
    addStats(graph.node('service', name).stats, stats(36))
    graph.connect(web, graph.node('service', name), stats(calls), '')
  }
  graph.connect(graph.node('queue', 'jobs'), graph.node('service', 'new'), stats(500), '')
  graph.setTimes((service) => (service === 'web' ? 3600 : 60))
  expect([...graph.edges.values()].map(({ seconds }) => seconds)).toEqual([60, 3600, 60])
})

test('the only callee of a call also gets the spans that never arrived', () => {
  const graph = new Graph()
  addCall(graph, call(PROXY, ['a', 90, 0]))
  expect(edgesOf(graph)).toEqual([['service:a', 100, 10, false]])
})

test('services at one address have what they answered, and the address has the failures that none did', () => {
  const graph = new Graph()
  addCall(graph, call(PROXY, ['a', 70, 0], ['b', 26, 6]))
  expect(edgesOf(graph)).toEqual([
    ['service:a', 70, 0, false],
    ['service:b', 26, 6, false],
    ['external:proxy:81', 4, 4, true],
  ])
})

test('a few answers that are still on their way make no peer', () => {
  const graph = new Graph()
  addCall(graph, call(PROXY, ['a', 70, 0], ['b', 28, 10]))
  expect(graph.edges.size).toBe(2)
  expect(graph.node('service', 'web').unknownCalls).toBe(2)
})

test('an unanswered call leads to the peer that it names, which is also found without its port', () => {
  const graph = new Graph()
  graph.node('service', 'down')
  addCall(graph, call({ ...PROXY, 'span.server.address': 'down' }))
  addCall(graph, call(PROXY))
  addCall(graph, call({ name: 'GET' }))
  expect(edgesOf(graph).map(([id]) => id)).toEqual(['service:down', 'external:proxy:81'])
  expect(graph.node('service', 'web').unknownCalls).toBe(100)
  expect(graph.find('external:proxy')?.name).toBe('proxy:81')
  expect(graph.find('external:proxy:82')).toBeUndefined()
})

test('an address is the only service that has answered there, and a local one only for its caller', () => {
  const graph = new Graph()
  graph.addresses.addAnswers([call(PROXY, ['a', 1, 0])])
  graph.addresses.add('web', 'localhost:81', 'b')
  const peers = (...names: string[]) => names.map((name) => graph.peer('cron', name).id)
  expect(peers('proxy:81', 'proxy:82', 'localhost:81')).toEqual([
    'service:a',
    'external:proxy:82',
    'external:localhost:81',
  ])
  expect(graph.peer('web', 'localhost:81').id).toBe('service:b')
  graph.addresses.add('mail', 'proxy:81', 'c')
  expect(peers('proxy:81')).toEqual(['external:proxy:81'])
})

test('a handler whose parent is no call names its service', () => {
  const known = call({ name: 'GET' })
  const below = (service: string, name: string) =>
    group(service, 1, 0, { 'parent.resource.service.name': 'web', 'parent:name': name })
  expect(assignAnswers(known.naming, [known], [below('a', 'GET'), below('b', 'proxy')])).toEqual(['b'])
  expect(known.answers).toHaveLength(1)
})

test.each([
  [5, 5, '5 % 4xx', false],
  [5, 3, '2 % errors, 3 % 4xx', true],
  [1, 0, '1 % errors', true],
])('%i errors of 100 with %i of 4xx read %j', (errors, rejected, text, isRed) => {
  const figures = { ...stats(100, errors), rejected }
  expect([failureText(figures).replace(/\s/g, ' '), isFailing(figures)]).toEqual([text, isRed])
})

test.each([
  ['db', '5432', 'db:5432', 'db'],
  ['db', 'nil', 'db', 'db'],
  ['psp', '443', 'psp', 'psp'],
  ['db:1', '1', 'db:1', 'db'],
  ['::1', '81', '[::1]:81', '::1'],
  ['::1', undefined, '::1', '::1'],
])('the host %s with the port %s is the peer %s', (host, port, name, bare) => {
  expect(peerName([host, port])).toBe(name)
  expect(withoutPort(name)).toBe(bare)
})

test('an address stays text in a query, and a missing port selects no other', () => {
  expect(callCondition(call({ 'span.server.address': '" } || {' }), 'parent')).toContain(
    'parent.span.server.address = "\\" } || {" && parent.span.server.port = nil',
  )
})

test('a range is cut only where that leaves out spans', () => {
  const startFor = (...values: number[]) =>
    newestPart(
      { start: 5, end: 40 },
      { times: [10, 20, 30, 40], step: 10, series: [{ labels: {}, literals: {}, values }] },
      100,
    ).start
  expect([startFor(9, 9, 9, 9), startFor(0, 500, 0, 0), startFor(60, 60, 60, 0)]).toEqual([5, 5, 10])
})

test('of a large graph, a rare failing edge is shown with the path to it, and no nodes overlap', () => {
  const graph = new Graph()
  const node = (i: number) => graph.node('service', `s${i}`)
  for (let i = 1; i < 200; i++)
    graph.connect(node((i - 1) >> 2), node(i), stats(1000 - i, i === 199 ? 1 : 0), '')
  graph.connect(node(1), node(0), stats(2000), '')
  graph.connect(node(1), node(1), stats(2000), '')
  const shown = summary(graph)
  expect(shown.nodes.length).toBeLessThanOrEqual(24)
  expect(shown.nodes.map(({ name }) => name)).toEqual(
    expect.arrayContaining(['s199', 's49', 's12', 's2', 's0']),
  )
  const { nodes, edges } = layOut(shown)
  for (const a of nodes)
    expect(
      nodes.filter((b) => Math.abs(a.x - b.x) < NODE.width && Math.abs(a.y - b.y) < NODE.height),
    ).toEqual([a])
  expect(edges.map(({ path }) => path).join()).not.toContain('NaN')
  expect(neighbourhood(graph, node(12)).edges).toHaveLength(5)
})

test('the calls of a service to itself begin and end at its node, within the drawing', () => {
  const graph = new Graph()
  const node = graph.node('service', 'web')
  graph.connect(node, node, stats(1), '')
  const { nodes, edges } = layOut(summary(graph))
  const top = nodes[0]!.y - NODE.height / 2
  expect(edges[0]!.path).toBe(`M${nodes[0]!.x - 16} ${top}a16 16 0 0 1 32 0`)
  expect(edges[0]!.y).toBeGreaterThan(0)
})

test.each([
  ['postgresql localhost', 'localhost:5432'],
  ['postgresql localhost:5432', 'localhost:5432'],
  ['redis 0', 'cache:6379'],
  ['db.example', 'db.example:3306'],
  ['localhost', 'localhost:4900'],
  ['localhost:4900/v2/labels', 'localhost:4900'],
  ['redis 1', undefined],
])('the cause %s is the node %s', (cause, name) => {
  const graph = new Graph()
  graph.node('database', 'localhost:5432', 'postgresql')
  graph.node('database', 'cache:6379', 'redis').aliases = ['0']
  graph.node('database', 'db.example:3306', 'mysql')
  graph.node('external', 'localhost:4900')
  expect(graph.find(`peer:${cause}`)?.name).toBe(name)
})

test('children are read with an operator, unless the filter selects some traces', () => {
  const spansBelow = (query: string) =>
    ChildReader.of(new Reader(query, { start: 0, end: 1 }, AbortSignal.abort()), 'kind = client')?.spans(
      'kind = server',
    )
  expect(spansBelow('{}')).toBe('{ kind = client } > { kind = server }')
  expect(spansBelow('{} with(unsampled=true)')).toBe(
    '{ kind = client } > { kind = server } with(unsampled=true)',
  )
  expect(spansBelow('{ status = error }')).toBeUndefined()
  expect(spansBelow('{} | count() > 2')).toBeUndefined()
})
