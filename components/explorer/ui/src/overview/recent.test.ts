import { expect, test } from 'vitest'
import { lately } from './recent'

test.each([
  ['an outage', { count: 1200, errors: 1200 }, 1, { errors: 1 }],
  ['a recovery', { count: 1200, errors: 0 }, 1, { errors: 0 }],
  ['a silence', undefined, 1, { rate: 0 }],
  ['a surge', { count: 3600, errors: 280 }, 1, { rate: 30 }],
  ['the same', { count: 1100, errors: 100 }, 1, {}],
  ['a few spans of a large weight', { count: 400, errors: 200 }, 200, {}],
])('the last minutes of 10 requests a second with 8 %% errors show %s', (_, counts, weight, expected) => {
  const recent = { counts: new Map(counts ? [['web', counts]] : []), weight }
  expect(lately(recent, 'web', 10, 0.08)).toEqual(expected)
})

test('a rare job is not silent', () => {
  expect(lately({ counts: new Map(), weight: 1 }, 'cron', 1 / 60, 0)).toEqual({})
})
