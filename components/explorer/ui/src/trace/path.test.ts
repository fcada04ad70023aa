import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { buildTrace } from './build'
import { readJson } from './json'
import type { TraceAnswer } from './otlp'
import { criticalPath, treeOf } from './path'

/** ID, parent ID, kind, start and duration. */
type Row = number[]

const hex = (id = 0) => id.toString(16).padStart(16, '0')

/** Self and critical times in the order of the rows. With `plain`, every child counts as active. */
function times(rows: Row[], { plain = false, names = [] as string[] } = {}): number[][] {
  const spans = rows.map(([id, parent, kind, start = 0, duration = 0], i) => ({
    spanId: hex(id),
    parentSpanId: parent ? hex(parent) : '',
    kind,
    name: `${i} ${names[i] ?? ''}`,
    startTimeUnixNano: String(1_797_900_000_000_000_000n + BigInt(start)),
    endTimeUnixNano: String(1_797_900_000_000_000_000n + BigInt(start + duration)),
  }))
  const { trace, ordered } = buildTrace(
    'x',
    readJson({ resourceSpans: [{ scopeSpans: [{ spans }] }] } as TraceAnswer),
  )
  const critical = new Float64Array(trace.count)
  const tree = treeOf(ordered, trace.start, trace.length)
  const path = plain ? criticalPath(tree, (i) => ({ active: tree.children[i] ?? [], idle: [] })) : trace.path
  path.span.forEach((span, i) => {
    critical[span] = (critical[span] ?? 0) + (path.to[i] ?? 0) - (path.from[i] ?? 0)
  })
  const found: number[][] = rows.map(() => [])
  ordered.forEach(({ name }, i) => (found[parseInt(name)] = [trace.self[i] ?? NaN, critical[i] ?? NaN]))
  return found
}

test('a sibling that overlaps a later one is clipped, not skipped', () => {
  const rows = ['1 0 2 0 1000', '2 1 3 0 900', '3 1 3 899 101'].map((line) => line.split(' ').map(Number))
  expect(times(rows).map(([, critical]) => critical)).toEqual([0, 899, 101])
})

const total = (found: number[][]): number => found.reduce((sum, [, critical = 0]) => sum + critical, 0)

// Each span is `ID parent kind start duration name`, in milliseconds.
test.each<[string, string[], number[]]>([
  [
    'calls beside an idle span',
    ['1 0 2 0 1000', '2 1 1 10 980 subscribe', '3 1 3 20 400', '4 1 3 500 400'],
    [20, 180, 400, 400],
  ],
  [
    'internal spans beside the listener of an ASGI server',
    [
      '1 0 2 0 1000',
      '2 1 1 1 999 POST /run http receive',
      '3 1 1 2 990 ChatCompletion',
      '4 1 1 992 1 http send',
    ],
    [1, 8, 990, 1],
  ],
  ['an upload', ['1 0 2 0 1000', '2 1 1 0 900 POST / http receive', '3 1 3 900 50'], [50, 900, 50]],
  ['the last of parallel internal spans', ['1 0 2 0 1000', '2 1 1 0 1000', '3 1 1 0 900'], [0, 1000, 0]],
  ['the request, not its background work', ['1 0 2 0 241', '2 1 1 1 5000', '3 1 3 10 30'], [211, 0, 30]],
  ['a child that ends a moment later', ['1 0 2 0 241', '2 1 3 1 250'], [1, 240]],
  ['a callee that outlives a timeout', ['1 0 3 0 100', '2 1 2 1 5000'], [1, 99]],
])('the path has %s', (_, lines, expected) => {
  const words = lines.map((line) => line.split(' '))
  const rows = words.map((row) => row.slice(0, 5).map((word, i) => Number(word) * (i < 3 ? 1 : 1e6)))
  const found = times(rows, { names: words.map((row) => row.slice(5).join(' ')) })
  expect(found.map(([, critical = 0]) => critical / 1e6)).toEqual(expected)
})

test('self and critical times are those of the server', () => {
  const text = readFileSync(new URL('../../../../../core/columns/tests/trees.txt', import.meta.url), 'utf8')
  const traces = text.trim().split('\n\n').slice(1)
  expect(traces).toHaveLength(200)
  for (const trace of traces) {
    const rows = trace.split('\n').map((line) => line.split(' ').map(Number))
    expect(times(rows, { plain: true }), trace).toEqual(rows.map((row) => row.slice(5)))
    // The path that is shown divides the same time.
    expect(total(times(rows)), trace).toBe(total(rows.map((row) => row.slice(5))))
  }
})

test('a chain of 100,000 spans has its times', () => {
  const count = 100_000
  const rows = Array.from({ length: count }, (_, i) => [i + 1, i, 1, i, 2 * (count - i)])
  expect(times(rows).every(([self, critical]) => self === 2 && critical === 2)).toBe(true)
}, 30_000)
