import { expect, test } from 'vitest'
import type { Row } from './api'
import { addsUp, addUp, complete, type Total } from './operations'

const rows = [3, 9].map(
  (n) => ({ ref: `r${n}`, service: 'job', name: 'chunk', durationNanos: `${n}` }) as Row,
)
const sums = (chunk: number, row: number): Total[] => [
  { service: 'job', name: 'chunk', time: chunk },
  { service: 'db', name: 'row', time: row },
]

test('spans are added up by operation, and metrics add the time in short ones', () => {
  const listed = addUp(rows, 50, (row) => row.durationNanos)
  expect(listed).toMatchObject({ isWhole: false, list: [{ name: 'chunk', time: 12, count: 2 }] })
  expect(complete(listed, sums(17, 83), sums(10, 40)).list).toEqual([
    { service: 'db', name: 'row', time: 83, count: 40 },
    { service: 'job', name: 'chunk', time: 17, count: 10, example: 'r9' },
  ])
})

test('sums that miss spans or count them twice do not add up', () => {
  expect([sums(17, 83), [], sums(17, 20), sums(100, 83)].map((list) => addsUp(list, 100))).toEqual([
    true,
    false,
    false,
    false,
  ])
})
