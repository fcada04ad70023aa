import { expect, test } from 'vitest'
import type { Summary } from './api'
import { listedTotals, wholeTotals, type Total } from './operations'

const rows = [3, 9].map((nanos) => ({
  ref: `r${nanos}`,
  service: 'job',
  name: 'chunk',
  durationNanos: `${nanos}`,
  criticalNanos: `${nanos}`,
}))
const listed = listedTotals({ criticalPath: rows, slowestSpans: rows, spanCount: 50 } as unknown as Summary)
const sums = (chunk: number, row: number): Total[] => [
  { service: 'job', name: 'chunk', time: chunk },
  { service: 'db', name: 'row', time: row },
]

test('the time in short spans is listed by operation', () => {
  expect(wholeTotals(listed, [sums(17, 83), sums(100, 83), sums(10, 40)], 100).critical).toEqual([
    { service: 'db', name: 'row', time: 83, count: 40 },
    { service: 'job', name: 'chunk', time: 17, count: 10, example: 'r9' },
  ])
})

test.each([[[]], [sums(17, 20)], [sums(100, 83)]])(
  'sums that do not add up to the path are not used',
  (critical) => {
    const totals = wholeTotals(listed, [critical, critical, critical], 100)
    expect(totals).toMatchObject({ isWhole: false, critical: [{ name: 'chunk', time: 12, count: 2 }] })
  },
)
