import { apiUrl, fetchJson } from '../api/client'
import { reportPartial } from '../api/partial'
import type { Sides } from './sides'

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
}

export interface Finding extends Spans {
  type: string
  unit: 'seconds' | 'calls' | 'ratio'
  addedSeconds: number
  concentratedIn?: { attribute: string; value: string; share: number }
  message: string
}

export interface Cause {
  service: string
  score: number
  findings: Finding[]
}

/** Critical time per request, in seconds. */
export interface PathRow extends Spans {
  baselineExamples: string[]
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
  criticalPath: PathRow[]
  start: number
  end: number
  baselineStart: number
  baselineEnd: number
  partial?: string
  /** With `baseline=auto`, if something has changed. */
  changedAt?: number
  endedAt?: number
  deploys?: { service: string; version: string; firstSeenAt: number }[]
}

export async function loadCauses(sides: Sides & { baseline?: 'auto' }, signal: AbortSignal): Promise<Causes> {
  const found = await fetchJson<Causes>(apiUrl('causes', { ...sides }), signal)
  if (found.partial) reportPartial({ status: 'PARTIAL', message: found.partial }, signal)
  return found
}

/** Looks for a change within the range. Without one, compares the range with the time before it, if that has traces. */
export async function findCauses(sides: Sides, signal: AbortSignal): Promise<Causes> {
  const { q, start, end } = sides
  const within = await loadCauses({ q, start, end, baseline: 'auto' }, signal)
  if (within.status === 'changed' || within.traces === 0) return within
  const before = await loadCauses(sides, signal)
  return before.status === 'insufficient_data' ? within : before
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
