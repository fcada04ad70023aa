import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { buildTrace } from './build'
import { readJson } from './json'
import type { TraceAnswer } from './otlp'

/** ID, parent ID, kind, start and duration. */
type Row = number[]

const hex = (id = 0) => id.toString(16).padStart(16, '0')

/** Self and critical times in the order of the rows. */
function times(rows: Row[]): number[][] {
  const spans = rows.map(([id, parent, kind, start = 0, duration = 0], i) => ({
    spanId: hex(id),
    parentSpanId: parent ? hex(parent) : '',
    kind,
    name: String(i),
    startTimeUnixNano: String(1_797_900_000_000_000_000n + BigInt(start)),
    endTimeUnixNano: String(1_797_900_000_000_000_000n + BigInt(start + duration)),
  }))
  const { trace, ordered } = buildTrace(
    'x',
    readJson({ resourceSpans: [{ scopeSpans: [{ spans }] }] } as TraceAnswer),
  )
  const critical = new Float64Array(trace.count)
  trace.path.span.forEach((span, i) => {
    critical[span] = (critical[span] ?? 0) + (trace.path.to[i] ?? 0) - (trace.path.from[i] ?? 0)
  })
  const found: number[][] = rows.map(() => [])
  ordered.forEach(({ name }, i) => (found[Number(name)] = [trace.self[i] ?? NaN, critical[i] ?? NaN]))
  return found
}

test('a sibling that overlaps a later one is clipped, not skipped', () => {
  const rows = ['1 0 2 0 1000', '2 1 3 0 900', '3 1 3 899 101'].map((line) => line.split(' ').map(Number))
  expect(times(rows).map(([, critical]) => critical)).toEqual([0, 899, 101])
})

test('self and critical times are those of the server', () => {
  const text = readFileSync(new URL('../../../../../core/columns/tests/trees.txt', import.meta.url), 'utf8')
  const traces = text.trim().split('\n\n').slice(1)
  expect(traces).toHaveLength(200)
  for (const trace of traces) {
    const rows = trace.split('\n').map((line) => line.split(' ').map(Number))
    expect(times(rows), trace).toEqual(rows.map((row) => row.slice(5)))
  }
})

test('a chain of 100,000 spans has its times', () => {
  const count = 100_000
  const rows = Array.from({ length: count }, (_, i) => [i + 1, i, 1, i, 2 * (count - i)])
  expect(times(rows).every(([self, critical]) => self === 2 && critical === 2)).toBe(true)
}, 30_000)
