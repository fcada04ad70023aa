import { expect, test } from 'vitest'
import { mayBeRequest } from '../overview/scope'
import { readSides } from './sides'

const range = { start: 1_000_000, end: 1_000_600 }

test('a range stands against the time before it, or a chosen one', () => {
  expect(readSides({}, range)).toEqual({ ...range, q: '{}' })
  expect(readSides({ baseline: 'junk', q: '{ .a = 1 } | rate()' }, range)).toEqual({
    ...range,
    q: '{ .a = 1 }',
  })
  const baseline = (text: string, end = range.end) => {
    const sides = readSides({ baseline: text }, { ...range, end })
    return [sides.baselineStart, sides.baselineEnd]
  }
  expect(baseline('', 1_010_000)).toEqual([990_000, 1_000_000])
  expect(baseline('1d')).toEqual([913_600, 914_200])
  expect(baseline('5-9')).toEqual([5, 9])
})

test('a box stands against the other requests of the range', () => {
  expect(readSides({ q: '{ .a = 1 }', box: `1000300-1000620-${2 ** 30}-0`, baseline: '1d' }, range)).toEqual({
    start: 1_000_300,
    end: 1_000_600,
    q: `{ (.a = 1 && ${mayBeRequest()}) && duration > 1.07s }`,
    baselineQ: `{ .a = 1 && ${mayBeRequest()} }`,
    baselineStart: range.start,
    baselineEnd: range.end,
  })
  expect(readSides({ box: '10-20-0-0', spans: 'all' }, range)).toMatchObject({ start: 10, end: 20, q: '{}' })
})
