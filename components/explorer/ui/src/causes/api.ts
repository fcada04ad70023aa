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
}

export async function loadCauses(sides: Sides, signal: AbortSignal): Promise<Causes> {
  const found = await fetchJson<Causes>(apiUrl('causes', { ...sides }), signal)
  if (found.partial) reportPartial({ status: 'PARTIAL', message: found.partial }, signal)
  return found
}
