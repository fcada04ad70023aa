import { expect, test } from 'vitest'
import type { Chart, Series, Value } from '../api/metrics'
import { deploys } from './deploys'
import { PARENT, rankFailing } from './failing'
import { differences } from './differences'
import { readBox, readHeat, slowest, writeBox } from './heat'
import { durationText } from './scope'
import { requestCondition } from './survey'

const chart = (series: Omit<Series, 'literals'>[]): Chart => ({
  times: [60, 120, 180],
  step: 60,
  series: series.map((one) => ({ ...one, literals: {} })),
})

test.each([
  [2 ** 30, '1.07s'],
  [2 ** 29, '537ms'],
  [2 ** 16, '65.5us'],
  [2 ** 42, '4400s'],
  [2, '2ns'],
])('the bucket bound %d is written %s', (nanos, text) => {
  expect(durationText(nanos)).toBe(text)
})

test('the heat map has all buckets between the first and the last', () => {
  const heat = readHeat(
    chart([
      { labels: { __bucket: '0.001048576' }, values: [90, 5, null] },
      { labels: { __bucket: '0.008388608' }, values: [0, 0, 3] },
      { labels: { __bucket: '16' }, values: [0, 0, 0] },
    ]),
  )
  expect(heat.bounds).toEqual([2 ** 20, 2 ** 21, 2 ** 22, 2 ** 23])
  expect(heat.counts[1]).toEqual([0, 0, 0])
  expect(heat.total).toBe(98)
  expect(slowest(heat, 0.05)).toEqual({ box: { from: 0, to: 180, low: 2 ** 20, high: 0 }, share: 3 / 98 })
})

test.each([
  ['a slow band of more than 5 %', [70, 0, 30], 0.3],
  ['a band that most requests are in', [10, 90], 0.9],
  ['a slow band below an outlier', [700, 299, 1], 0.3],
  ['outliers above most requests', [100, 897, 3], 0.003],
  ['a thin band far above the others', [1500, 5270, 3200, 0, 0, 30], 0.003],
  ['a slow band far below outliers', [6970, 0, 3000, 0, 30], 0.303],
  ['one bucket', [100], undefined],
])('the slowest requests, of %s', (_, counts, share) => {
  const series = counts.map((count, i) => ({
    labels: { __bucket: String(2 ** (20 + i) / 1e9) },
    values: [count, 0, 0],
  }))
  expect(slowest(readHeat(chart(series)), 0.05)?.share).toEqual(share && expect.closeTo(share, 5))
})

test('requests are selected by their kinds alone, unless some are roots of another kind', () => {
  const condition = (...kinds: string[]) =>
    requestCondition(kinds.map((kind) => ({ kinds: new Set([kind]) })))
  expect(condition('server', 'server')).toBe('kind = server')
  expect(condition('server', 'consumer')).toBe('(kind = server || kind = consumer)')
  expect(condition('server', 'internal')).toContain('nestedSetParent < 0')
})

test('a box survives the address', () => {
  const box = { from: 60, to: 120, low: 2 ** 20, high: 0 }
  expect(readBox(writeBox(box))).toEqual(box)
  for (const wrong of [undefined, '', '1-2', '5-4-0-0', 'a-b-c-d']) expect(readBox(wrong)).toBeNull()
})

test('a deploy is a new version of a service that had another', () => {
  const series = (service: string, version: string, values: number[]) => ({
    labels: { 'resource.service.name': service, 'resource.service.version': version },
    values,
  })
  const found = deploys(
    chart([
      series('a', '1', [1, 1, 0]),
      series('a', '2', [0, 0, 1]),
      series('b', '1', [0, 0, 1]),
      series('c', '1', [1, 1, 1]),
    ]),
  )
  expect(found).toEqual([{ service: 'a', version: '2', at: 120 }])
  const together = chart([series('a', '1', [1, 1, 1]), series('a', '2', [0, 0, 1])])
  expect(deploys({ ...together, times: [1, 2, 3], step: 1 })).toEqual([])
})

test.each<[string, Record<string, string>, string[]]>([
  ['a rollback', { 1: 'xxxx....xxxx', 2: '....xxxx....' }, ['back to 1 at 8', '2 at 4']],
  ['a rolling rollback', { 1: 'xxxx...xxxxx', 2: '...xxxxxx...' }, ['back to 1 at 7', '2 at 3']],
  ['a canary that is removed', { 1: 'xxxxxxxxxxxx', 2: '....xxx.....' }, ['back to 1 at 7', '2 at 4']],
  ['a canary with few spans', { 1: 'xxxxxxxxxxxx', 2: '..x..x..x...' }, ['2 at 2']],
  ['a newer canary', { 1: 'xxxxxxxxxxxx', 2: '..xxx.......', 3: '.....xxxxxxx' }, ['3 at 5', '2 at 2']],
])('the deploys of %s', (_, versions, expected) => {
  const series = Object.entries(versions).map(([version, minutes]) => ({
    labels: { 'resource.service.name': 'a', 'resource.service.version': version },
    literals: {},
    values: [...minutes].map((minute) => Number(minute === 'x')),
  }))
  const times = Array.from({ length: 12 }, (_, i) => 60 * (i + 1))
  expect(
    deploys({ times, step: 60, series }).map(
      ({ version, at, isRollback }) => `${isRollback ? 'back to ' : ''}${version} at ${at / 60}`,
    ),
  ).toEqual(expected)
})

const value = (side: string, attribute: string, text: string, count: number): Value => ({
  labels: { __meta_type: side, [attribute]: text },
  literals: { __meta_type: `"${side}"`, [attribute]: `"${text}"` },
  value: count,
})

const attribute = (name: string, totals: number[], values: Record<string, number[]>): Value[] =>
  ['selection', 'baseline'].flatMap((side, i) => [
    value(`${side}_total`, name, 'nil', totals[i]!),
    ...Object.entries(values).map(([text, counts]) => value(side, name, text, counts[i]!)),
  ])

test('values that say the same are one row, and frequent ones come before rare ones', () => {
  const { list } = differences([
    ...attribute('span.cached', [300, 20_000], { yes: [20, 19_000] }),
    ...attribute('version', [300, 20_000], { old: [200, 19_600], new: [100, 400] }),
    ...attribute('rootName', [300, 20_000], { pay: [300, 6500] }),
    ...attribute('name', [300, 20_000], { pay: [100, 1300] }),
    ...attribute('span.route', [100, 7000], { '/pay': [100, 1301] }),
    ...attribute('span.method', [100, 7000], { POST: [100, 1301] }),
    ...attribute('span.tier', [300, 20_000], { free: [300, 13_000] }),
  ])
  expect(
    list.map((row) =>
      [row, ...row.same]
        .map(({ attribute }) => attribute)
        .sort()
        .join(' '),
    ),
  ).toEqual(['name rootName span.method span.route', 'version', 'span.tier', 'span.cached'])
  expect(list[0]?.attribute).toBe('name')
})

test('the only instance of a service tells no more than that service', () => {
  const rows = (web: number[]) =>
    differences([
      ...attribute('resource.service.name', [400, 4000], { web }),
      ...attribute('resource.service.instance.id', [105, 2000], { 'web-1': web }),
    ]).list.map((row) => [row, ...row.same].map(({ value }) => value))
  expect(rows([100, 1000])).toEqual([])
  expect(rows([100, 200])).toEqual([['web', 'web-1']])
})

test('differences are shares of the spans that have the attribute', () => {
  const found = differences([
    value('selection_total', 'name', 'nil', 100),
    value('baseline_total', 'name', 'nil', 1000),
    value('selection', 'name', 'pay', 90),
    value('baseline', 'name', 'pay', 100),
    value('selection', 'name', 'home', 10),
    value('baseline', 'name', 'home', 900),
    value('selection_total', 'span.provider', 'nil', 50),
    value('baseline_total', 'span.provider', 'nil', 100),
    value('selection', 'span.provider', 'acme', 50),
    value('selection_total', 'span.one', 'nil', 1),
    value('selection', 'span.one', 'chance', 1),
  ])
  expect(found).toMatchObject({ selected: 100, others: 1000 })
  expect(
    found.list.map(({ attribute, value, selected, others }) => [attribute, value, selected, others]),
  ).toEqual([
    ['span.provider', 'acme', 1, null],
    ['name', 'pay', 0.9, 0.1],
  ])
})

test('an operation that passes failures on comes after those that the sample lacks', () => {
  const failed = (name: string, id: string, parent: string) => ({
    id,
    name,
    service: 'api',
    startMs: 0,
    duration: 1,
    error: true,
    values: new Map([[PARENT, parent]]),
  })
  const counts = { caller: 85, sampled: 27, unsampled: 30, mixed: 40 }
  const operations = Object.entries(counts).map(([name, value]) => ({
    labels: { 'resource.service.name': 'api', name },
    literals: {},
    value,
  }))
  const sample = [
    { spans: [failed('caller', '0a', ''), failed('mixed', '0b', 'a'), failed('sampled', '0c', '0b')] },
    { spans: [failed('caller', '0d', ''), failed('mixed', '0c', '0d')] },
  ]
  expect(rankFailing(operations, sample).map(({ labels, isEcho }) => [labels['name'], isEcho])).toEqual([
    ['unsampled', false],
    ['sampled', false],
    ['mixed', false],
    ['caller', true],
  ])
})
