/** The sampling API; docs/reference/sampling-api.md describes it. */
import { ApiError, fetchAuthorized } from '../api/client'
import { parseResponse, type Problem } from '../api/http'
import { pageUrl } from '../server'
import { quoteLargeIntegers, type Json } from './json'

export type { Problem }

export type Mode = 'enforce' | 'shadow' | 'off'

export interface Policy extends Json {
  /** Absent until it is saved. */
  id?: string
  name: string
  type: string
  body?: Json
  mode?: Mode
  limit?: Json
  expires_at?: string
}

export interface PolicySet {
  /** All keys of the set but its policies. */
  settings: Json
  policies: Policy[]
}

export interface SavedSet extends PolicySet {
  version: number
  source: 'configuration' | 'overrides' | 'stored'
  /** Why the server cannot use the stored set. It is then given as empty. */
  errors: Problem[]
}

export type Unit = 'traces' | 'spans' | 'bytes'
export type Volume = Record<Unit, number>

interface Coverage {
  partial: boolean
  missing: string[]
}

export interface Counts {
  input: Volume
  kept: Volume
  policies: Record<string, Volume>
}

export interface Stats extends Coverage {
  since: string
  minutes: (Counts & { time: string })[]
  total: Counts
}

/** With its 95 % interval. */
export interface Estimate {
  value: number
  low: number
  high: number
}
export type Estimates = Record<Unit, Estimate>

export interface Preview extends Coverage {
  source: 'recent' | 'stored'
  window: { seconds: number }
  evaluated_traces: number
  sample_rate: number
  input: Estimates
  kept: Estimates
  keep_rate: Estimates
  policies: ({ name: string; mode: Mode; action: 'keep' | 'drop' } & Record<
    'matched' | 'alone' | 'unique' | 'errors',
    Estimates
  >)[]
  current: { kept: Estimates }
  diff: Record<'added' | 'removed', Estimates & { examples: string[] }>
  warnings: Problem[]
}

export interface Recommendation {
  id: string
  message: string
  applied: boolean
  dismissed: boolean
  stale: boolean
  actions: { policy_id?: string; seed: Policy }[]
}

export interface Episode {
  id: string
  state: 'open' | 'resolved' | 'closed'
  type: string
  service: string
  message: string
  started_at: string
  last_fired_at: string
  ended_at?: string
  traces: number
  examples: string[]
  query: string
}

export interface Incident {
  id: string
  state: 'open' | 'resolved'
  service: string
  message: string
  started_at: string
  ended_at?: string
  episodes: string[]
  cause?: { service: string }
  /** For `/api/causes`, in Unix seconds. */
  ranges: { start: number; end: number; baselineStart: number; baselineEnd: number }
}

export interface Anomalies {
  enabled: boolean
  operations: number
  operations_with_baseline: number
  episodes: Episode[]
  /** Absent in the response of an earlier release. */
  incidents?: Incident[]
}

export interface Vote {
  name: string
  type: string
  mode: Mode
  action: 'keep' | 'drop'
  vote: number
  error?: string
  reason?: string
}

export interface Decision {
  decision: 'keep' | 'drop' | 'undecided'
  pinned?: boolean
  policy?: string
  policy_set_version?: number
  decided_at?: string
  probability?: number
  probability_before_limits?: number
  randomness?: string
  threshold?: string
  anomaly?: string
  votes?: Vote[]
}

/** Longer than the server takes to give up. */
const WRITE_TIMEOUT = 70_000

/** A write has no `signal`: leaving the page must not cut it off. */
async function call<T>(
  method: string,
  path: string,
  options: { signal?: AbortSignal; body?: object; version?: number } = {},
): Promise<T> {
  const { signal = AbortSignal.timeout(WRITE_TIMEOUT), body, version } = options
  const url = pageUrl(`../adaptive-traces/api/v1/${path}`)
  const headers = {
    accept: 'application/json',
    ...(body && { 'content-type': 'application/json' }),
    ...(version !== undefined && { 'if-match': `"${version}"` }),
  }
  const text = await fetchAuthorized(url, signal, {
    method,
    headers,
    body: body ? JSON.stringify(body) : null,
  })
  return parseResponse<T>(url, quoteLargeIntegers(text))
}

export const hasStatus = (error: unknown, status: number): error is ApiError =>
  error instanceof ApiError && error.status === status

/** What the server has found wrong with a set; empty for any other failure. */
export const problemsOf = (error: unknown): Problem[] => (hasStatus(error, 422) ? error.details : [])

type SetDocument = Json & Pick<SavedSet, 'version' | 'source' | 'policies'> & { errors?: Problem[] }

function readSet({ version, source, errors, policies, ...settings }: SetDocument): SavedSet {
  delete settings['warnings']
  return errors
    ? { version, source, errors, settings: {}, policies: [] }
    : { version, source, errors: [], settings, policies }
}

const writeSet = ({ settings, policies }: PolicySet): Json => ({ ...settings, policies })

export const loadSet = async (signal: AbortSignal): Promise<SavedSet> =>
  readSet(await call('GET', 'policy-set', { signal }))

/** Fails with 412 unless `version` is still the newest. */
export const saveSet = async (set: PolicySet, version: number): Promise<SavedSet> =>
  readSet(await call('PUT', 'policy-set', { body: writeSet(set), version }))

/** Fails as saving would, and else gives the set as it would be stored. */
export const checkSet = async (set: PolicySet): Promise<SavedSet> =>
  readSet(await call('PUT', 'policy-set?dry_run=true', { body: writeSet(set) }))

export interface Version {
  version: number
  created_at?: string
  /** null: the stored set was deleted. */
  policy_set: Json | null
}

/** Newest first, beginning with the current one. */
export const loadVersions = (signal: AbortSignal): Promise<Version[]> =>
  call('GET', 'policy-set/versions', { signal })

/** The set that a rollback would put in force. */
export const checkRollback = async (to: number, signal: AbortSignal): Promise<SavedSet> =>
  readSet(await call('POST', 'policy-set/rollback?dry_run=true', { signal, body: { version: to } }))

/** Fails with 412 unless `version` is still the newest. */
export const rollBack = async (to: number, version: number): Promise<SavedSet> =>
  readSet(await call('POST', 'policy-set/rollback', { body: { version: to }, version }))

export const loadPreview = (set: PolicySet, signal: AbortSignal): Promise<Preview> =>
  call('POST', 'preview', { signal, body: { policy_set: writeSet(set) } })

export const loadStats = (minutes: number, signal: AbortSignal): Promise<Stats> =>
  call('GET', `stats?minutes=${minutes}`, { signal })

export const loadRecommendations = (refresh: boolean, signal: AbortSignal): Promise<Recommendation[]> =>
  call('GET', `recommendations?refresh=${refresh}`, { signal })

export const answerRecommendation = (id: string, answer: 'apply' | 'dismiss'): Promise<Recommendation> =>
  call('POST', `recommendations/${encodeURIComponent(id)}/${answer}`)

export const loadAnomalies = (signal: AbortSignal): Promise<Anomalies> => call('GET', 'anomalies', { signal })

export const closeEpisode = (id: string): Promise<Episode> =>
  call('POST', `anomalies/${encodeURIComponent(id)}/close`)

export const loadDecision = (trace: string, signal: AbortSignal): Promise<Decision> =>
  call('GET', `decisions/${encodeURIComponent(trace)}`, { signal })

export const pinTrace = (trace: string): Promise<Decision> =>
  call('POST', `decisions/${encodeURIComponent(trace)}/pin`)
