import { expect, test } from 'vitest'
import { findRise } from './lasting'

/** An hour in steps of 30 s. */
const hour = (value: (i: number) => number | null): (number | null)[] =>
  Array.from({ length: 120 }, (_, i) => value(i))

test.each<[string, (i: number) => number | null, number | undefined]>([
  ['a rise of a minute', (i) => (i < 118 ? 20 : 90), 118],
  ['a rise of most of the range', (i) => (i < 10 ? 20 : 90), 10],
  ['a rise with a gap and a low interval', (i) => (i === 105 ? null : i < 100 || i === 110 ? 20 : 90), 100],
  ['a rise after one that has ended', (i) => ((i >= 60 && i < 66) || i >= 114 ? 90 : 20), 114],
  ['one interval', (i) => (i < 119 ? 20 : 90), undefined],
  ['a rise that has ended', (i) => (i < 100 || i > 118 ? 20 : 90), undefined],
  ['less than a doubling', (i) => (i < 100 ? 20 : 35), undefined],
  ['a doubling of little', (i) => (i < 100 ? 2 : 8), undefined],
  ['a minute like many before', (i) => (i % 5 === 0 || i >= 118 ? 90 : 20), undefined],
  ['a fall', (i) => (i < 100 ? 90 : 20), undefined],
])('%s', (_, value, place) => {
  expect(findRise(hour(value), 30, 10)).toEqual(place && { place, before: 20, since: 90 })
})
