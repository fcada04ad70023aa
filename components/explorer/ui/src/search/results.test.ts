import { expect, test } from 'vitest'
import type { FoundTrace } from '../api/search'
import { shortId, sortTraces, valuesOf } from './columns'
import { toCsv, toJson } from './export'
import { shownRange } from './scatter'

const trace = (value: string): FoundTrace => ({
  id: 'ab'.repeat(16),
  rootName: 'GET /',
  rootService: 'web',
  startMs: 1000,
  duration: 6.9e6,
  spans: [
    {
      id: '1',
      name: '',
      service: '',
      startMs: 0,
      duration: 0,
      error: false,
      values: new Map([['a', value]]),
    },
  ],
  matched: 1,
  spanCount: 2,
  errorCount: 0,
  services: [{ name: 'web', spans: 2, errors: 0 }],
})
const URL = `http://127.0.0.1/ui/#/trace/${'ab'.repeat(16)}?at=1&span=1`

test.each([
  ['a,"b"\nc', '"a,""b""\nc"'],
  ['-1.5', '-1.5'],
  ['=HYPERLINK("x")', `"'=HYPERLINK(""x"")"`],
  ['-1+cmd', `"'-1+cmd"`],
  [' @SUM(A1)', `"' @SUM(A1)"`],
  ['\t+1', `"\t'+1"`],
  ['a;"=1\r＝2', `"a;'""=1\r'＝2"`],
])('%j stays text in CSV, and unchanged in JSON', (value, written) => {
  const csv = toCsv([trace(value)], ['span.a'])
  expect(csv.slice(csv.indexOf('\r\n') + 2)).toBe(
    `"${'ab'.repeat(16)}","1970-01-01T00:00:01.000Z","web","GET /",6.9,2,0,1,"web",${written},"${URL}"\r\n`,
  )
  expect(JSON.parse(toJson([trace(value)], ['span.a']))).toMatchObject([
    { 'span.a': value, duration_ms: 6.9 },
  ])
})

test('a missing attribute has no value', () => expect(valuesOf(trace('nil'), 'span.a')).toBe(''))

test('the name of a column is no formula either', () => expect(toCsv([], ['=1'])).toContain(`,"'=1",`))

test.each([
  ['span.a', ['10', '', '-2', '9.25', '9.5'], ['-2', '9.25', '9.5', '10', '']],
  ['-.a', ['pod-9', '', 'pod-10'], ['pod-10', 'pod-9', '']],
])('sorted by %s, missing values are last', (sort, values, sorted) => {
  expect(sortTraces(values.map(trace), sort).map((one) => valuesOf(one, 'span.a'))).toEqual(sorted)
})

test('an ID of 64 bits shows its own digits', () => {
  expect(shortId('0bcdef0123456789'.padStart(32, '0'))).toBe('0bcdef01')
})

test('the newest traces fill their chart, also if they are old', () => {
  const traces = [{ startMs: 100_500 }, { startMs: 119_500 }]
  expect(shownRange(traces, { start: 0, end: 125 }, true)).toEqual({ start: 100, end: 125 })
  expect(shownRange(traces, { start: 0, end: 3600 }, true)).toEqual({ start: 100, end: 120 })
  expect(shownRange(traces, { start: 0, end: 3600 }, false)).toEqual({ start: 0, end: 3600 })
})
