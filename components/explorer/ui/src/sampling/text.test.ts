import { expect, test } from 'vitest'
import type { Counts, Decision, Stats, Vote } from './api'
import { statsLines } from './series'
import { decisionText, estimateText, intervalText, percent, ruleText } from './text'

const plain = (text: string): string => text.replaceAll('\u00a0', ' ')

test('rules are told with their children, in either form of settings', () => {
  const children = [
    { type: 'string_attribute', string_attribute: { key: 'tier', values: ['a', 'b'], invert_match: true } },
    { type: 'not', body: { not_sub_policy: { type: 'latency', body: { threshold_ms: '1500' } } } },
    { type: 'numeric_attribute', body: { key: 'code', min_value: 500, max_value: 0 } },
  ]
  expect(ruleText({ type: 'drop', body: { drop_sub_policy: children } })).toBe(
    'drop if (not (tier is a or b)) and (not (duration > 1.5 s)) and (code ≥ 500)',
  )
  expect(ruleText({ type: 'not', body: { sub_policy: children[2] } })).toBe('not (code ≥ 500)')
  expect(ruleText({ type: 'newer', body: { a: 1 } })).toBe('{"a":1}')
})

test('estimates are marked, and almost all is not all', () => {
  const [exact, estimate] = [0, 2].map((margin) => ({ value: 5, low: 5 - margin, high: 5 + margin }))
  expect([estimateText(exact!, String), intervalText(exact!, String)]).toEqual(['5', ''])
  expect([plain(estimateText(estimate!, String)), intervalText(estimate!, String)]).toEqual(['≈ 5', '3 to 7'])
  expect([1, 0.9999, 0.05, 0.00001].map(percent).map(plain)).toEqual(['100 %', '> 99.9 %', '5 %', '0.001 %'])
})

const vote = (more: Partial<Vote>): Vote => ({
  name: 'p',
  type: 't',
  mode: 'enforce',
  action: 'keep',
  vote: 1,
  ...more,
})

test.each<[Decision, string]>([
  [{ decision: 'keep', policy: 'p', probability: 1 }, 'By policy “p”.'],
  [{ decision: 'keep', policy: 'p', probability: 0.050003 }, '5 %: it counts as 20 traces'],
  [{ decision: 'keep', policy: '_pinned', pinned: true }, 'Stored by a pin'],
  [{ decision: 'drop', probability: 0.05 }, 'a 5 % chance'],
  [
    { decision: 'drop', probability: 0, votes: [vote({}), vote({ name: 'no', action: 'drop' })] },
    'By policy “no”.',
  ],
  [
    { decision: 'drop', probability: 0, votes: [vote({ action: 'drop', mode: 'shadow' })] },
    'No policy matched',
  ],
  [{ decision: 'drop', votes: [vote({ vote: 0.1 })] }, 'sampled out'],
])('%j is explained', (decision, text) => {
  expect(plain(decisionText(decision))).toContain(text)
})

const volume = (traces: number) => ({ traces, spans: traces, bytes: traces })
const counts = (input: number, kept: Record<string, number> = {}): Counts => ({
  input: volume(input),
  kept: volume(Object.values(kept).reduce((sum, one) => sum + one, 0)),
  policies: Object.fromEntries(Object.entries(kept).map(([name, traces]) => [name, volume(traces)])),
})
const stats = (sinceSeconds: number, total: Counts, ...minutes: Counts[]): Stats => ({
  since: new Date(sinceSeconds * 1000).toISOString(),
  minutes: minutes.map((one, i) => ({ ...one, time: new Date(i * 60_000).toISOString() })),
  total,
  partial: false,
  missing: [],
})

test('charts have a gap before counting began, and leave out the minute that is filling', () => {
  const busy = counts(10, { constructor: 4, _pinned: 1 })
  const lines = statsLines(stats(70, busy, counts(0), busy, counts(0), counts(1)), 'traces')
  expect(lines.times).toEqual([0, 60, 120])
  expect(lines.policies.map(({ name, values }) => [name, values])).toEqual([
    ['constructor', [null, 4, 0]],
    ['(pinned)', [null, 1, 0]],
  ])
  expect(lines.rate[0]?.values).toEqual([null, 0.5, null])
})

test('the only minute with traffic is shown, and small policies are summed', () => {
  const many = counts(100, Object.fromEntries(Array.from({ length: 10 }, (_, i) => [`p${i}`, i + 1])))
  const { policies } = statsLines(stats(0, many, counts(0), many), 'spans')
  expect([policies.length, policies[0]?.name]).toEqual([8, 'p9'])
  expect(policies.at(-1)).toMatchObject({ name: '3 others', values: [0, 6] })
})
