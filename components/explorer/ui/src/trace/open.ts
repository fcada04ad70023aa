// Decides whether a trace is loaded whole, or as an outline whose rows are fetched on demand.
import { accessHeaders, ApiError, apiUrl, fetchJson } from '../api/client'
import type { Params } from '../route'
import type { TraceClient } from './client'
import type { TraceData } from './model'
import type { Summary } from './outline/api'

/** A trace with more spans, or more bytes, opens as an outline. */
export const LARGE_SPANS = 100_000
const LARGE_BYTES = 20 * 2 ** 20
/** A lookup that takes more milliseconds may be that of a large trace. */
const PATIENCE = 200
/** Entries of each list in a summary. */
const LISTED = 100
const HOUR = 3600

export const tracePath = (id: string): string => `v2/traces/${encodeURIComponent(id)}`

/** With a time the server reads fewer blocks. The address without it is the second try. */
export function traceUrls(id: string, { at, part }: Params): string[] {
  const reduced = part ? { q: '{ status = error || duration > 50ms }', keep_hierarchy: 'true' } : {}
  const time = Number(at)
  const near = { ...reduced, start: Math.floor(time - HOUR), end: Math.ceil(time + HOUR) }
  return (time > HOUR ? [near, reduced] : [reduced]).map((params) => apiUrl(tracePath(id), params))
}

type Opened = { trace: TraceData | null; summary?: undefined } | { summary: Summary }

/** An ordinary trace costs one lookup. If the summary of a large one fails, what the lookup returns is shown. */
export async function openTrace(
  client: TraceClient,
  id: string,
  params: Params,
  signal: AbortSignal,
): Promise<Opened> {
  const lookUp = (maxBytes?: number) =>
    client.ask({ type: 'load', id, urls: traceUrls(id, params), headers: accessHeaders(), maxBytes }, 'trace')
  if (params['part'] || params['load'] === 'all') return lookUp()

  let asked: Promise<Opened | null> | undefined
  const summarize = (): Promise<Opened | null> =>
    (asked ??= fetchJson<Summary>(apiUrl(`${tracePath(id)}/summary`, { limit: LISTED }), signal).then(
      (summary) => ({ summary: { ...summary, traceId: id } }),
      // A server that is busy is not asked for the whole trace instead.
      (error: unknown) => (error instanceof ApiError && error.status === 429 ? Promise.reject(error) : null),
    ))
  if (params['load'] === 'outline') return (await summarize()) ?? lookUp()

  let timer = 0
  const large = new Promise<Opened>((resolve) => {
    timer = window.setTimeout(async () => {
      const opened = await summarize().catch(() => null)
      if (opened?.summary && opened.summary.spanCount > LARGE_SPANS) resolve(opened)
    }, PATIENCE)
  })
  const whole = lookUp(LARGE_BYTES).then(
    async (found) => (found.large ? ((await summarize()) ?? lookUp()) : found),
    // A lookup that the server has given up may be too large for it.
    async (error: unknown) =>
      (error instanceof ApiError && error.status > 0 && (await asked)) || Promise.reject(error),
  )
  return Promise.race([whole, large]).finally(() => clearTimeout(timer))
}
