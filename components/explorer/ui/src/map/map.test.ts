import { expect, test } from 'vitest'
import { Graph, neighbourhood, summary } from './graph'
import { layOut, NODE } from './layout'
import { addCall } from './load'
import { addStats, emptyStats } from './stats'

const stats = (count: number, errors = 0) => ({ ...emptyStats(), count, errors })
const call = (labels: object, callees: [callee: string, weight: number, failed?: boolean][] = []) => ({
  labels: { 'resource.service.name': 'web', ...labels },
  stats: stats(100, 10),
  answers: callees.map(([callee, weight, failed = false]) => ({ callee, weight, failed })),
  sampled: true,
})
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

test('calls with several callees are split by the sample, and marked', () => {
  const graph = new Graph()
  addCall(
    graph,
    call({ name: 'GET' }, [
      ['a', 3],
      ['b', 1],
    ]),
  )
  addCall(graph, call({ name: 'PUT' }, [['c', 7]]))
  expect(edgesOf(graph)).toEqual([
    ['service:a', 75, 7.5, true],
    ['service:b', 25, 2.5, true],
    ['service:c', 100, 10, false],
  ])
})

test('errors go to the callee that fails in the sample, and weights of 0 do not lose a call', () => {
  const graph = new Graph()
  addCall(
    graph,
    call({ name: 'GET' }, [
      ['a', 20],
      ['b', 10],
      ['b', 1, true],
      ['ignored', 0],
    ]),
  )
  addCall(
    graph,
    call({ name: 'PUT' }, [
      ['c', 0],
      ['d', 0],
    ]),
  )
  expect(edgesOf(graph)).toEqual([
    ['service:a', 60, 0, true],
    ['service:b', 40, 10, true],
    ['service:c', 50, 5, true],
    ['service:d', 50, 5, true],
  ])
})

test('an unanswered call leads to the peer that it names', () => {
  const graph = new Graph()
  graph.node('service', 'down')
  expect(addCall(graph, call({ 'span.peer.service': 'down' }))).toBe(true)
  expect(addCall(graph, call({ 'span.peer.service': 'nil', 'span.server.address': 'psp' }))).toBe(true)
  expect(addCall(graph, call({ name: 'GET' }))).toBe(false)
  expect(edgesOf(graph).map(([id]) => id)).toEqual(['service:down', 'external:psp'])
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
