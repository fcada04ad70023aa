import { expect, test } from 'vitest'
import type { Policy, PolicySet, SavedSet } from './api'
import { changes, isSampling, problemsOfPolicy, rebase, withRecommendation } from './draft'

const policy = (name: string, threshold_ms = 1): Policy => ({ name, type: 'latency', body: { threshold_ms } })
const stored = (name: string, threshold = 1, id = name): Policy => ({ ...policy(name, threshold), id })
const set = (policies: Policy[], settings = {}): PolicySet => ({ settings, policies })
const saved = (version: number, of: PolicySet): SavedSet => ({ ...of, version, source: 'stored', errors: [] })

function merge(base: PolicySet, mine: PolicySet, theirs: PolicySet) {
  const { draft, conflicts } = rebase({ base: saved(1, base), set: mine }, saved(2, theirs))
  expect(draft.base.version).toBe(2)
  return { ...draft.set, conflicts }
}

test('changes are found by ID, whatever the order of keys and the stamps of the server', () => {
  const base = set([stored('a'), stored('b'), stored('c')], { decision: { wait: '1s' } })
  const restamped = {
    version_created_by: 'ann',
    body: { threshold_ms: 1 },
    type: 'latency',
    name: 'a',
    id: 'a',
  }
  expect(changes(base, { ...base, policies: [stored('c'), stored('b'), restamped] })).toEqual([])
  expect(changes(base, set([restamped, stored('renamed', 1, 'b'), policy('c')]))).toEqual([
    'changed renamed',
    'added c',
    'deleted c',
    'changed the settings',
  ])
})

// The threshold of one policy in the base, the draft, the newer version and the result; 0 if it is absent.
test.each([
  [1, 1, 1, 1, false],
  [1, 2, 1, 2, false],
  [1, 1, 3, 3, false],
  [1, 2, 2, 2, false],
  [1, 2, 3, 2, true],
  [1, 0, 1, 0, false],
  [1, 1, 0, 0, false],
  [1, 0, 0, 0, false],
  [1, 0, 3, 0, true],
  [1, 2, 0, 2, true],
  [0, 2, 0, 2, false],
  [0, 0, 3, 3, false],
  [0, 2, 2, 2, false],
  [0, 2, 3, 2, true],
])('base %i, mine %i and theirs %i merge to %i', (base, mine, theirs, result, conflict) => {
  const only = (threshold: number, make = stored): PolicySet => set(threshold ? [make('p', threshold)] : [])
  const merged = merge(only(base), only(mine, base ? stored : policy), only(theirs))
  expect(merged.policies).toEqual(only(result, theirs ? stored : policy).policies)
  expect(merged.conflicts).toEqual(conflict ? ['p'] : [])
})

test('settings merge key by key', () => {
  const base = set([], { enabled: true, decision: { wait: '1s' }, hash_salt: 'a' })
  const mine = set([], { enabled: true, decision: { wait: '2s' }, budget: { kept_spans_per_second: 1 } })
  const theirs = set([], {
    ...base.settings,
    enabled: false,
    decision: { wait: '3s' },
    budget: { kept_bytes_per_second: 2 },
  })
  expect(merge(base, mine, theirs)).toEqual({
    policies: [],
    settings: {
      enabled: false,
      decision: { wait: '2s' },
      budget: { kept_spans_per_second: 1, kept_bytes_per_second: 2 },
    },
    conflicts: ['decision.wait'],
  })
})

test('a recommendation updates policies in place and adds others without the IDs of its seeds', () => {
  const actions = [{ policy_id: 'a', seed: stored('a', 5, 'seed-1') }, { seed: stored('new', 7, 'seed-2') }]
  const item = { id: 'r', message: '', applied: false, dismissed: false, stale: false, actions }
  expect(withRecommendation(set([{ ...stored('a'), mode: 'shadow' }, stored('b')]), item).policies).toEqual([
    { ...stored('a', 5), mode: 'shadow' },
    stored('b'),
    policy('new', 7),
  ])
})

test('a policy gets its own problems only', () => {
  const problems = ['policies[1].body.key', 'policies[10].name', 'policies[1]', 'policies'].map((path) => ({
    path,
    code: 'required',
    message: 'policy "a\\": b": wrong',
  }))
  expect(problemsOfPolicy(problems, 1).map(({ path, message }) => [path, message])).toEqual([
    ['body.key', 'wrong'],
    ['', 'wrong'],
  ])
})

test('only an enabled set with an enforced policy samples', () => {
  expect(isSampling(set([policy('a')]))).toBe(true)
  expect(isSampling(set([policy('a')], { enabled: false }))).toBe(false)
  const expired = { ...policy('b'), expires_at: '2020-01-01T00:00:00Z' }
  expect(isSampling(set([{ ...policy('a'), mode: 'shadow' }, expired]))).toBe(false)
})
