import { expect, test } from 'vitest'
import { stepFor, type Chart } from '../api/metrics'
import { lengthOf, type Range } from '../range'
import { findActivity, fitted, timeOf } from './activity'
import { beganToFail, findEnded, findNew } from './marks'

const END = 1_800_000_017

/** Starts of spans at a steady rate, from and until so many seconds ago. */
const steady = (rate: number, from: number, until = 0): number[] =>
  Array.from({ length: Math.floor((from - until) * rate) }, (_, i) => END - from + (i + 0.5) / rate)

async function survey(seconds: number, services: Record<string, number[]>) {
  let queries = 0
  const count = async (range: Range): Promise<Chart> => {
    queries++
    const step = stepFor(range)
    const start = Math.floor(range.start / step) * step
    const times = Array.from(
      { length: Math.ceil((range.end - start) / step) },
      (_, i) => start + (i + 1) * step,
    )
    const series = Object.entries(services).map(([service, starts]) => ({
      labels: { 'resource.service.name': service },
      literals: {},
      values: times.map((end) => starts.filter((at) => at > end - step && at <= end).length),
    }))
    return { times, step, series }
  }
  const activity = await findActivity({ start: END - seconds, end: END }, count)
  const rate = (service: string): number => services[service]!.length / lengthOf(timeOf(activity, service))
  const charts = fitted(activity)
  return { queries, rate, charts: charts && [END - charts.start, END - charts.end] }
}

test('data that fill the range take one query, and change nothing', async () => {
  const { queries, rate, charts } = await survey(3600, {
    web: steady(0.6, 3600),
    job: steady(1 / 1200, 3600),
  })
  expect([queries, rate('web'), rate('job'), charts]).toEqual([1, 0.6, 1 / 1200, undefined])
})

test.each([300, 3600, 86_400])('a server that began a minute ago, in a range of %d s', async (seconds) => {
  const { queries, rate, charts } = await survey(seconds, { web: steady(0.6, 60) })
  expect(rate('web')).toBeCloseTo(0.6, 1)
  expect(charts).toEqual([60, 0])
  expect(queries).toBeLessThanOrEqual(3)
})

test.each([3600, 86_400])('a new service among old ones, in a range of %d s', async (seconds) => {
  const { rate, charts } = await survey(seconds, {
    old: steady(0.1, seconds),
    fresh: steady(0.6, 60),
    once: [END - 5],
  })
  expect(rate('fresh')).toBeCloseTo(0.6, 1)
  expect([rate('old'), rate('once'), charts]).toEqual([0.1, 1 / seconds, undefined])
})

test('charts end with the data of an idle server, but show an outage that has just begun', async () => {
  const idle = await survey(3600, { web: steady(2, 3000, 2700) })
  expect(idle.rate('web')).toBeCloseTo(2, 1)
  expect(idle.charts).toEqual([expect.closeTo(3000, -1), expect.closeTo(2700, -1)])
  const outage = await survey(3600, { web: steady(2, 900, 200) })
  expect(outage.rate('web')).toBeCloseTo(2, 1)
  expect(outage.charts?.[1]).toBe(0)
})

test('no spans, or one, leave the range as it is', async () => {
  for (const starts of [[], [END - 5]])
    expect(await survey(3600, { web: starts })).toMatchObject({ queries: 1, charts: undefined })
})

test('requests that begin or end stand out, unless they are rare, periodic or renamed', () => {
  const times = Array.from({ length: 120 }, (_, i) => 30 * (i + 1))
  const of = (service: string, name: string, kind: string, count: (i: number) => number) => ({
    labels: { 'resource.service.name': service, name, kind },
    literals: {},
    values: times.map((_, i) => count(i)),
  })
  const series = [
    of('api', 'steady', 'server', () => 30),
    of('api', 'export', 'server', (i) => (i >= 100 && i < 107 ? 5 : 0)),
    of('api', 'rare', 'consumer', (i) => Number(i % 20 === 10)),
    of('api', 'bursts', 'consumer', (i) => (i % 20 === 10 ? 500 : 0)),
    of('api', 'stopped', 'consumer', (i) => (i < 116 ? 20 : 0)),
    of('late', 'lagging', 'server', (i) => (i > 60 && i < 119 ? 20 : 0)),
    of('mail', 'old', 'consumer', (i) => (i < 60 ? 20 : 0)),
    of('mail', 'renamed', 'consumer', (i) => (i < 60 ? 0 : 20)),
  ]
  const chart = { times, step: 30, series }
  expect([...findNew(chart)]).toEqual([
    ['api\0export', 3000],
    ['mail\0renamed', 1800],
  ])
  expect(findEnded(chart, 3600).map(({ name }) => name)).toEqual(['stopped'])
})

test('of services that stop together the busiest comes first, also if its last spans were lost', () => {
  const times = Array.from({ length: 120 }, (_, i) => 30 * (i + 1))
  const series = Object.entries({ stock: [20, 110], web: [60, 109], old: [500, 60] }).map(
    ([service, [count = 0, end = 0]]) => ({
      labels: { 'resource.service.name': service, kind: 'server' },
      literals: {},
      values: times.map((_, i) => (i < end ? count : 0)),
    }),
  )
  expect(findEnded({ times, step: 30, series }, 3600).map(({ service }) => service)).toEqual([
    'web',
    'stock',
    'old',
  ])
})

test('a caller has begun to fail if its errors have tripled, and are enough to explain the silence', () => {
  const errors = (counts: Record<string, number>) =>
    Object.entries(counts).map(([service, value]) => ({
      labels: { 'resource.service.name': service },
      literals: {},
      value,
    }))
  expect(beganToFail(errors({ flaky: 100 }), errors({ proxy: 300, flaky: 200, rare: 4 }), 75)).toEqual([
    'proxy',
  ])
})
