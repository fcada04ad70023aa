import { instantQuery } from '../api/metrics'
import { search, type FoundTrace } from '../api/search'
import { spansQuery } from '../query'
import type { Range } from '../range'
import { sampled } from '../tenants'
import { quote } from '../traceql'
import { FLAG, has, type TraceData } from './model'

const HOUR = 3600
const OTHERS = 20
/** By which factor a typical trace may differ from the median. The second is for rare operations. */
const NEAR = [1.05, 2]

/** Tail sampling keeps slow traces more often, so the median of the stored ones is too long. The weighted one is not. */
async function nearMedian(
  query: string,
  range: Range,
  pick: (traces: FoundTrace[]) => FoundTrace | undefined,
  signal: AbortSignal,
): Promise<FoundTrace | undefined> {
  const [median] = await instantQuery(`${query} | quantile_over_time(duration, 0.5)`, range, signal)
  if (!median?.value) return undefined
  for (const factor of NEAR) {
    const [low, high] = [Math.floor((median.value * 1e9) / factor), Math.ceil(median.value * 1e9 * factor)]
    const near = spansQuery(query, `duration >= ${low}ns && duration <= ${high}ns`)
    const found = pick((await search(near, range, { limit: OTHERS }, signal)).traces)
    if (found) return found
  }
  return undefined
}

function medianOf(traces: FoundTrace[]): FoundTrace | undefined {
  const sound = traces.filter((other) => other.errorCount === 0).sort((a, b) => a.duration - b.duration)
  return sound[Math.floor(sound.length / 2)]
}

/**
 * A search finds an operation anywhere in a trace. Without a root to go by, the traces that begin with it are those in which
 * nothing starts earlier. Clock skew may leave none; then all stay.
 */
export function beginningWithMatch<
  T extends Pick<FoundTrace, 'rootName' | 'startMs'> & { spans: { startMs: number }[] },
>(traces: T[]): T[] {
  const first = traces.filter(
    ({ rootName, startMs, spans }) => rootName !== '' || spans.some((span) => span.startMs <= startMs),
  )
  return first.length > 0 ? first : traces
}

/**
 * Traces that begin with the same operation around the same time, the usual one first: not failed, and of median duration.
 * For a reader who may not see the root, a trace begins with its first visible span.
 */
export async function loadOthers(
  trace: TraceData,
  outlined: Uint32Array,
  signal: AbortSignal,
): Promise<FoundTrace[]> {
  const hidden = new Set(outlined)
  const first = Math.max(
    0,
    trace.flags.findIndex((_, index) => !hidden.has(index)),
  )
  const service = trace.services[trace.service[first] ?? 0] ?? ''
  const name = trace.strings[trace.name[first] ?? 0] ?? ''
  const rootless = first > 0 || has(trace, first, FLAG.orphan)
  const alike = (other: FoundTrace): boolean =>
    other.id !== trace.id && (other.rootName === name || (rootless && other.rootName === ''))
  const query = `{ resource.service.name = ${quote(service)} && name = ${quote(name)} }`
  const end = Math.ceil(Math.min(Date.now() / 1000, trace.startMs / 1000 + HOUR / 2))
  const range = { start: end - HOUR, end }
  const pick = (traces: FoundTrace[]): FoundTrace | undefined =>
    medianOf(beginningWithMatch(traces.filter(alike)))
  const [newest, near] = await Promise.all([
    search(query, range, { limit: OTHERS }, signal),
    sampled.peek() ? nearMedian(query, range, pick, signal) : undefined,
  ])
  const others = beginningWithMatch(newest.traces.filter(alike))
  const usual = near ?? medianOf(others)
  return usual ? [usual, ...others.filter((other) => other.id !== usual.id)] : others
}
