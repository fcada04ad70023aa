import { expect, test } from 'vitest'
import type { Value } from '../api/metrics'
import { againstTheRest, below } from './below'
import { differences } from './differences'

test.each([
  ['{ duration > 1s } with(sample=true)', '({ duration > 1s }) >> { .a = 1 } with(sample=true)'],
  [
    '{ .b = 2 } && { kind = server } | { kind = server }',
    '{ .b = 2 } && {} | ({ kind = server }) >> { .a = 1 }',
  ],
  ['{} | count() > 2', undefined],
])('the spans below %s', (query, expected) => {
  expect(below(query, '.a = 1')).toBe(expected)
})

test('the spans below the selected requests stand against the rest', () => {
  const counts = (pods: Record<string, number>): Value[] =>
    Object.entries(pods).map(([pod, value]) => {
      const labels = { __meta_type: pod === 'nil' ? 'selection_total' : 'selection', 'resource.pod': pod }
      return { labels, literals: labels, value }
    })
  const found = differences(
    againstTheRest(counts({ nil: 100, b: 100 }), counts({ nil: 1100, a: 600, b: 500 })),
  )
  expect(found).toMatchObject({
    selected: 100,
    others: 1000,
    list: [{ value: 'b', selected: 1, others: 0.4 }],
  })
})
