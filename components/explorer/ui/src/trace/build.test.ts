import { expect, test } from 'vitest'
import { KIND, otlpRequest } from '../../dev/otlp.mjs'
import { ODD, oddTraces } from '../../dev/odd.mjs'
import { buildTrace } from './build'
import { errorOrigin, FLAG, has, spanId, spanIndex, type TraceData } from './model'
import { readJson } from './json'
import { details, hexId, valueText, type TraceAnswer } from './otlp'
import { skewSummary } from './skew'
import { foldLevel, keepFlagged, levelsOf, NO_FOLDS, reveal, runOf, visibleRows } from './rows'

const NOW = 1_797_900_000_000
const build = (id: string): TraceData => {
  const answer = otlpRequest(oddTraces(NOW).filter((span) => span.traceId === id)) as TraceAnswer
  return buildTrace(id, readJson(answer)).trace
}
const names = (trace: TraceData) => Array.from(trace.name, (n) => trace.strings[n])

test('a span whose parent is missing is a root, and says so', () => {
  const trace = build(ODD.noRoot)
  expect(names(trace)).toEqual(['orphan', 'step 3'])
  expect(has(trace, 0, FLAG.orphan)).toBe(true)
  expect(has(trace, 1, FLAG.orphan)).toBe(false)
})

test('several roots stand one below the other', () => {
  const trace = build(ODD.severalRoots)
  expect(trace.roots).toBe(2)
  expect(Array.from(trace.depth)).toEqual([0, 0, 1])
  expect(trace.duration).toBe(70e6)
})

test('spans of a cycle are shown once', () => {
  const trace = build(ODD.cycle)
  expect(names(trace)).toEqual(['root', 'hen', 'egg', 'own parent'])
  expect(Array.from(trace.parent)).toEqual([-1, -1, 1, -1])
  expect(has(trace, 1, FLAG.cycle)).toBe(true)
  expect(has(trace, 2, FLAG.cycle)).toBe(false)
})

test('children outside of their parent keep their times', () => {
  const trace = build(ODD.outlives)
  expect(names(trace)).toEqual(['request', 'starts before its parent', 'outlives its parent'])
  expect(Array.from(trace.start)).toEqual([15e6, 0, 25e6])
  expect(has(trace, 1, FLAG.outside) && has(trace, 2, FLAG.outside)).toBe(true)
  expect(trace.duration).toBe(225e6)
})

test('deep traces are not cut', () => {
  const trace = build(ODD.deep)
  expect(trace.depth[149]).toBe(149)
  expect(trace.end[0]).toBe(150)
})

test('five or more equal leaves are one row until it is opened', () => {
  const trace = build(ODD.siblings)
  expect(Array.from(visibleRows(trace, NO_FOLDS))).toEqual([0, -2])
  expect(runOf(trace, 300)).toBe(1)
  const open = reveal(trace, NO_FOLDS, 300)
  expect(visibleRows(trace, open)).toHaveLength(413)
  expect(trace.operations[0]).toMatchObject({ name: 'SELECT order_lines', count: 412, total: 412 * 3e6 })
})

test('the critical path covers the trace without overlap', () => {
  for (const id of [ODD.siblings, ODD.deep]) {
    const { path, duration } = build(id)
    let until = 0
    path.from.forEach((from, i) => {
      expect(from).toBeGreaterThanOrEqual(until)
      until = path.to[i] ?? 0
    })
    const total = path.to.reduce((sum, to, i) => sum + to - (path.from[i] ?? 0), 0)
    expect(total).toBeCloseTo(duration, 0)
  }
})

test('levels fold from below and open from above', () => {
  const trace = build(ODD.deep)
  const once = foldLevel(trace, NO_FOLDS, 'fold')
  expect(visibleRows(trace, once)).toHaveLength(149)
  expect(visibleRows(trace, foldLevel(trace, once, 'open'))).toHaveLength(150)
})

test('ids are the same in hex and base64', () => {
  expect(hexId('DdAAAAAAAAAAAAAAAAAACA==', 16)).toBe('0dd00000000000000000000000000008')
  expect(hexId('frrZAxysGMQ=', 8)).toBe('7ebad9031cac18c4')
  expect(hexId('7EBAD9031CAC18C4', 8)).toBe('7ebad9031cac18c4')
  expect(hexId('?', 8)).toBe('')
  const trace = build(ODD.deep)
  expect(spanId(trace, 9)).toBe('000000000000000a')
  expect(spanIndex(trace, 'a')).toBe(9)
  expect(spanIndex(trace, 'none')).toBe(-1)
})

test('nanoseconds survive', () => {
  const spans = [
    { spanId: '01', startTimeUnixNano: '1797901775999999999', endTimeUnixNano: '1797901776000000002' },
    {
      spanId: '02',
      parentSpanId: '01',
      startTimeUnixNano: '1797901776000000001',
      endTimeUnixNano: '1797901776000000002',
    },
  ]
  const { trace } = buildTrace('x', readJson({ resourceSpans: [{ scopeSpans: [{ spans }] }] }))
  expect([trace.duration, trace.start[1], trace.length[1]]).toEqual([3, 2, 1])
})

test('an error begins at the deepest failed span', () => {
  const trace = build(ODD.hostile)
  expect(errorOrigin(trace)).toBe(0)
  expect(Array.from(keepFlagged(trace, FLAG.error))).toEqual([1])
  expect(errorOrigin(build(ODD.deep))).toBe(-1)
})

test('details keep what was sent as text', () => {
  const answer = otlpRequest(oddTraces(NOW).filter((span) => span.traceId === ODD.hostile)) as TraceAnswer
  const flat = readJson(answer).spans[0]
  if (!flat) throw new Error('no span')
  const found = details(0, flat)
  expect(found).toMatchObject({ status: 'error', kind: 'internal', statusMessage: '</pre><b>bold</b>' })
  expect(found.attributes.map((a) => a.key)).toContain('<svg onload=alert(3)>')
})

test('spans without times do not stretch the trace', () => {
  const spans = [
    { spanId: '01', startTimeUnixNano: '1797901775843000000', endTimeUnixNano: '1797901775844000000' },
    { spanId: '02', parentSpanId: '01' },
    {
      spanId: '03',
      parentSpanId: '01',
      startTimeUnixNano: '1797901775843500000',
      endTimeUnixNano: '1797901775843400000',
    },
  ]
  const { trace } = buildTrace('x', readJson({ resourceSpans: [{ scopeSpans: [{ spans }] }] }))
  expect(trace.duration).toBe(1e6)
  expect(Array.from(trace.flags, (flags) => (flags & FLAG.badTime) !== 0)).toEqual([false, true, true])
})

const pair = (parent: object, child: object): TraceData => {
  const base = { traceId: ODD.tiny, service: 's', name: 'n', start: NOW, ms: 10 }
  const spans = [
    { ...base, spanId: '1'.repeat(16), ...parent },
    { ...base, spanId: '2'.repeat(16), parentSpanId: '1'.repeat(16), service: 't', ...child },
  ]
  return buildTrace('x', readJson(otlpRequest(spans) as TraceAnswer)).trace
}

test.each([
  [90_000, 10e6],
  [-90_000, 10e6],
  [6, 6e6],
  [-6, 6e6],
])('a child that starts after %d ms is clipped to its parent', (offset, self) => {
  expect(pair({}, { start: NOW + offset }).self[0]).toBe(self)
})

test.each([
  ['starts before its parent', {}, { start: NOW - 5000 }, true],
  ['serves a call that has ended', { kind: 3 }, { kind: 2, start: NOW + 5000 }, true],
  ['serves a call that has timed out', { kind: 3, error: '' }, { kind: 2, start: NOW + 5000 }, false],
  ['is asynchronous', { kind: 4 }, { kind: 5, start: NOW + 5000 }, false],
  ['polls for a message', { kind: 4 }, { kind: 5, start: NOW - 5000 }, false],
  ['is in the same process', { kind: 3 }, { service: 's', kind: 2, start: NOW + 5000 }, false],
  ['is in another replica', {}, { service: 's', resource: { 'host.name': 'b' }, start: NOW - 5000 }, true],
  ['has a coarser clock', {}, { start: NOW - 0.5 }, false],
])('clock skew of a child that %s', (_, parent, child, skewed) => {
  const { from, to, worst } = skewSummary(pair(parent, child))
  expect([worst === 1, to - from === 10e6]).toEqual([skewed, skewed])
})

test('integers in arrays and maps have all digits and no quotes', () => {
  const values = [{ intValue: '4611686018427387905' }, { stringValue: '1' }, { boolValue: false }, {}]
  const map = { kvlistValue: { values: [{ key: 'a', value: { arrayValue: { values } } }] } }
  expect(valueText(map)).toBe('{"a":[4611686018427387905,"1",false,null]}')
})

/** Each span is named by its place, from 1. */
function traceOf(...rows: [parent: number, kind: number, start: number, ms: number][]): TraceData {
  const id = (n: number): string => String(n).padStart(16, '0')
  const spans = rows.map(([parent, kind, start, ms], i) => ({
    traceId: ODD.cycle,
    spanId: id(i + 1),
    ...(parent > 0 && { parentSpanId: id(parent) }),
    service: 'api',
    name: String(i + 1),
    kind,
    start: NOW + start,
    ms,
  }))
  return buildTrace('', readJson(otlpRequest(spans) as TraceAnswer)).trace
}

test.each([
  ['producer', 'consumer', true, true],
  ['producer', 'server', true, true],
  ['client', 'consumer', true, true],
  ['server', 'consumer', false, true],
  ['producer', 'client', false, true],
  ['producer', 'internal', false, false],
  ['client', 'server', false, false],
] as const)('queue time from %s to %s: at its end %s, later %s', (parent, kind, atEnd, later) => {
  const trace = traceOf([0, KIND[parent], 0, 10], [1, KIND[kind], 10, 1], [1, KIND[kind], 20, 1])
  expect([1, 2].map((i) => has(trace, i, FLAG.queued))).toEqual([atEnd, later])
})

test('equal starts are ordered by their ends, and wrappers can be hidden', () => {
  const trace = traceOf(
    [0, KIND.server, 0, 50],
    [1, KIND.internal, 0, 50],
    [2, KIND.internal, 0, 49],
    [3, KIND.client, 1, 9],
    [3, KIND.client, 1, 1],
  )
  expect(names(trace)).toEqual(['1', '2', '3', '5', '4'])
  const folds = { ...NO_FOLDS, unwrapped: true }
  expect(Array.from(visibleRows(trace, folds), (row) => levelsOf(trace, folds)[row])).toEqual([0, 1, 2, 2])
  expect([1, 2].map((span) => reveal(trace, folds, span).unwrapped)).toEqual([false, true])
})
