/** Changes to a policy set before they are saved. */
import type { Policy, PolicySet, Problem, Recommendation, SavedSet } from './api'
import { isObject, same, type Json } from './json'

export interface Draft {
  /** The version that the changes were made to. */
  base: SavedSet
  set: PolicySet
}

/** A policy without the fields that the server sets. */
export const content = (policy: Policy): Policy =>
  Object.fromEntries(Object.entries(policy).filter(([key]) => !/^(id|etag|version_.*)$/.test(key))) as Policy

const samePolicy = (a: Policy | undefined, b: Policy | undefined): boolean =>
  same(a && content(a), b && content(b))

const find = ({ policies }: PolicySet, { id }: Policy): Policy | undefined =>
  id === undefined ? undefined : policies.find((policy) => policy.id === id)

export function changeOf(base: PolicySet, policy: Policy): 'new' | 'changed' | null {
  const old = find(base, policy)
  return !old ? 'new' : samePolicy(old, policy) ? null : 'changed'
}

export const deleted = (base: PolicySet, set: PolicySet): Policy[] =>
  base.policies.filter((policy) => !find(set, policy))

/** One phrase for each difference. */
export function changes(base: PolicySet, set: PolicySet): string[] {
  const edited = set.policies.flatMap((policy) => {
    const change = changeOf(base, policy)
    return change ? `${change === 'new' ? 'added' : 'changed'} ${policy.name}` : []
  })
  return [
    ...edited,
    ...deleted(base, set).map(({ name }) => `deleted ${name}`),
    ...(same(base.settings, set.settings) ? [] : ['changed the settings']),
  ]
}

/** Three-way merge of objects, key by key. Where both have changed a value, mine wins and `conflicts` gets its path. */
function mergeValues(
  base: unknown,
  mine: unknown,
  theirs: unknown,
  path: string,
  conflicts: string[],
): unknown {
  if (same(base, mine) || same(mine, theirs)) return theirs
  if (same(base, theirs)) return mine
  if (!isObject(mine) || !isObject(theirs)) {
    conflicts.push(path)
    return mine
  }
  const old = isObject(base) ? base : {}
  const merged = Object.keys({ ...old, ...mine, ...theirs }).map((key) => [
    key,
    mergeValues(old[key], mine[key], theirs[key], path ? `${path}.${key}` : key, conflicts),
  ])
  return Object.fromEntries(merged.filter(([, value]) => value !== undefined))
}

/** The draft's changes, made to a newer version. `conflicts` names the policies and settings in which they replace others' changes. */
export function rebase({ base, set }: Draft, latest: SavedSet): { draft: Draft; conflicts: string[] } {
  const conflicts: string[] = []
  const added = set.policies.filter((policy) => !find(base, policy))
  const merged = latest.policies.flatMap((theirs) => {
    const old = find(base, theirs)
    const mine = old ? find(set, theirs) : (added.find(({ name }) => name === theirs.name) ?? theirs)
    if (mine === theirs || samePolicy(old, mine)) return theirs
    if (!samePolicy(old, theirs) && !samePolicy(mine, theirs)) conflicts.push(theirs.name)
    return mine ? { ...mine, id: theirs.id ?? '' } : []
  })
  const revived = set.policies.filter((mine) => changeOf(base, mine) === 'changed' && !find(latest, mine))
  conflicts.push(...revived.map(({ name }) => name))
  const rest = added.filter(
    ({ name }) => !latest.policies.some((one) => one.name === name && !find(base, one)),
  )
  const settings = mergeValues(base.settings, set.settings, latest.settings, '', conflicts) as Json
  const policies = [...merged, ...revived.map(content), ...rest]
  return { draft: { base: latest, set: { settings, policies } }, conflicts }
}

/** The settings that go with the default policies, as on the server: trace IDs need not be random. */
export const firstSettings = (settings: Json): Json =>
  settings['randomness'] === 'auto' && !settings['hash_salt'] ? { ...settings, randomness: 'hash' } : settings

/** The set as it would be after the recommendation is applied. */
export function withRecommendation(
  { settings, policies }: PolicySet,
  { actions }: Recommendation,
): PolicySet {
  const updated = policies.map((policy) => {
    const seed = actions.find((action) => action.policy_id === policy.id)?.seed
    return seed ? { ...policy, ...content(seed) } : policy
  })
  const created = actions.filter((action) => !action.policy_id).map(({ seed }) => content(seed))
  return {
    settings: policies.length > 0 ? settings : firstSettings(settings),
    policies: [...updated, ...created],
  }
}

/** The position of the policy that a problem of a set is about; null if it is about the whole set. */
export function policyIndex({ path }: Problem): number | null {
  const index = /^policies\[(\d+)\]/.exec(path)?.[1]
  return index === undefined ? null : Number(index)
}

/** The problems of one policy, with paths and messages that no longer name it. */
export const problemsOfPolicy = (problems: Problem[], index: number): Problem[] =>
  problems
    .filter((problem) => policyIndex(problem) === index)
    .map((problem) => ({
      ...problem,
      path: problem.path.replace(/^policies\[\d+\]\.?/, ''),
      message: problem.message.replace(/^policy "(?:\\.|[^"\\])*": /, ''),
    }))

export const modeOf = ({ mode = 'enforce', expires_at }: Policy): string =>
  expires_at && Date.parse(expires_at) <= Date.now() ? 'expired' : mode

/** Whether the set may drop traces. */
export const isSampling = ({ settings, policies }: PolicySet): boolean =>
  settings['enabled'] !== false && policies.some((policy) => modeOf(policy) === 'enforce')
