import { apiUrl, fetchJson } from '../api/client'
import { reportPartial } from '../api/partial'
import { search } from '../api/search'
import type { Range } from '../range'
import { baselineOf, type Sides } from './sides'

/** The spans of one operation. `*` in its name stands for an ID. */
export interface Spans {
  service: string
  operation: string
  kind: string
  /** The service, database or queue that they call. */
  peer?: string
  baseline: number
  observed: number
  query: string
  examples: string[]
  /** Ordinary traces of the baseline. */
  baselineExamples?: string[]
  /** A new endpoint, or one that is `growth` times as busy. A critical time has only its spans. */
  competingEndpoint?: { service: string; operation: string; growth?: number }
}

/** A value that the affected traces have more often than the others, on their span or on a request above it. */
export interface AttributeValue {
  attribute: string
  value: string
  /** For a value that names an instance: whose it is. */
  service?: string
  /** As TraceQL. */
  condition: string
  share: number
  baselineShare: number
  /** It only restates the fault, as a status code does. */
  symptom: boolean
}

export interface Deploy {
  service: string
  version: string
  firstSeenAt: number
  rollback?: boolean
}

/** A stretch of time in which something was worse, with the operation that shows it most clearly. */
export interface Change {
  changedAt: number
  /** Absent while it lasts. */
  endedAt?: number
  signal: string
  service: string
  operation: string
  /** Typical seconds, or for errors a ratio. */
  baseline: number
  observed: number
  baselineMean?: number
  observedMean?: number
  silent?: boolean
  minor?: boolean
  earlier?: Range[]
  deploy?: Deploy
  series?: [at: number, value: number][]
  meanSeries?: [at: number, value: number][]
}

export interface Finding extends Spans {
  type: string
  detail?: string
  unit: 'seconds' | 'calls' | 'ratio'
  addedSeconds: number
  concentratedIn?: { attribute: string; value: string; share: number }
  /** The root operation that it hits most: its mean duration, and what the finding adds to one request. */
  endpoint?: { service: string; operation: string; baseline: number; observed: number; addedSeconds: number }
  statement?: string
  exception?: string
  url?: string
  retries?: { attempts: number; baselineAttempts: number; backoffSeconds: number }
  newValues?: AttributeValue[]
  attributes?: AttributeValue[]
  message: string
}

export interface Cause {
  service: string
  score: number
  findings: Finding[]
}

/** The response of `/api/causes`. Times are in seconds. */
export interface Causes {
  status: 'changed' | 'unchanged' | 'insufficient_data'
  message: string
  traces: number
  baselineTraces: number
  duration: number
  baselineDuration: number
  causes: Cause[]
  /** Critical time per request. */
  criticalPath: Spans[]
  start: number
  end: number
  baselineStart: number
  baselineEnd: number
  partial?: string
  /** With `baseline=auto`, if something has changed. */
  changedAt?: number
  endedAt?: number
  /** Also those that have no part in the change. */
  deploys?: Deploy[]
  /** The first is the one that the other fields describe. */
  changes?: Change[]
  minor?: boolean
  errorRatio?: number
  baselineErrorRatio?: number
  /** Left out of both sides, because other changes were going on. */
  excluded?: Range[]
}

export async function loadCauses(
  sides: Sides & { baseline?: 'auto'; change?: number | undefined },
  signal: AbortSignal,
): Promise<Causes> {
  const found = await fetchJson<Causes>(apiUrl('causes', { ...sides }), signal)
  if (found.partial) reportPartial({ status: 'PARTIAL', message: found.partial }, signal)
  return found
}

/** A comparison reads all of the range before it finds its baseline empty. If the search fails, the comparison decides. */
async function hasBaseline(sides: Sides, signal: AbortSignal): Promise<boolean> {
  const { start, end } = baselineOf(sides)
  // A search also finds the traces that begin at its end, which are observed ones.
  const page = await search(sides.q, { start, end: end - 1 }, { limit: 1 }, signal).catch(() => undefined)
  return page?.traces.length !== 0
}

/** Looks for a change within the range. Without a major one, compares the range with the time before it, if that has traces. */
export async function findCauses(
  sides: Sides,
  change: number | undefined,
  signal: AbortSignal,
): Promise<Causes> {
  const { q, start, end } = sides
  const within = await loadCauses({ q, start, end, baseline: 'auto', change }, signal)
  const isChanged = within.status === 'changed'
  if (
    (isChanged && (!within.minor || change !== undefined || within.changes?.some(({ minor }) => !minor))) ||
    within.traces === 0 ||
    !(await hasBaseline(sides, signal))
  )
    return within
  const before = await loadCauses(sides, signal)
  // A pause within the range must not hide a fault that began before it.
  if (isChanged) return before.status === 'changed' && !before.minor ? before : within
  return before.status === 'insufficient_data' ? within : before
}

export interface Attributes {
  /** The sizes of the two samples. */
  traces: number
  baselineTraces: number
  attributes?: AttributeValue[]
  partial?: string
}

/** Compares the traces that match `q` with those that match only `baselineQ`. */
export async function loadAttributes(sides: Sides, signal: AbortSignal): Promise<Attributes> {
  const found = await fetchJson<Attributes>(apiUrl('causes/attributes', { ...sides }), signal)
  if (found.partial) reportPartial({ status: 'PARTIAL', message: found.partial }, signal)
  return found
}

/** A cause with the findings that no earlier one has, and the later causes that have no others. */
export interface ListedCause extends Cause {
  others: string[]
}

/** A slow call is a finding of both of its parties. */
export function eachFindingOnce(causes: Cause[]): ListedCause[] {
  const listed: ListedCause[] = []
  const owner = ({ type, query, peer }: Finding): ListedCause | undefined =>
    listed.find(({ findings }) =>
      findings.some((one) => one.type === type && one.query === query && one.peer === peer),
    )
  for (const cause of causes) {
    const findings = cause.findings.filter((finding) => !owner(finding))
    if (findings.length > 0) listed.push({ ...cause, findings, others: [] })
    else if (cause.findings[0]) owner(cause.findings[0])?.others.push(cause.service)
  }
  return listed
}

export const partiesOf = ({ service, others }: ListedCause): string =>
  `${service || 'unnamed'}${others.length > 0 ? `, with ${others.map((one) => one || 'unnamed').join(', ')}` : ''}`
