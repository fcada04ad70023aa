// What a search does not tell about a trace's request: the values of its root, and its endpoint behind a proxy.
import { search, type FoundTrace } from '../api/search'
import { IS_ROOT } from '../overview/scope'
import { splitQuery } from '../query'
import { isRouteless } from '../semconv/requests'
import { restricted } from '../tenants'
import { quote } from '../traceql'
import { matchedValues } from './columns'

/** Trace IDs in one query: more would exceed the URL limit of common proxies. */
const BATCH = 50
const MAX_TRACES = 1000

/** Under a label policy, a search for a nested set would copy every visible span in its range. */
const isRoot = (): string => (restricted.value ? 'span:parentID = "0000000000000000"' : IS_ROOT)

/** A list does without what a failed batch would have added. */
async function inBatches(
  traces: FoundTrace[],
  fill: (batch: FoundTrace[], isListed: string) => Promise<void>,
): Promise<void> {
  const sorted = traces.slice(0, MAX_TRACES).sort((a, b) => a.startMs - b.startMs)
  await Promise.allSettled(
    Array.from({ length: Math.ceil(sorted.length / BATCH) }, (_, i) => {
      const batch = sorted.slice(i * BATCH, (i + 1) * BATCH)
      return fill(batch, `(${batch.map(({ id }) => `trace:id=${quote(id)}`).join('||')})`)
    }),
  )
}

/** Sets the `endpoint` of the traces that `query` has found. Unless a root lacks a route, it sends no request. */
export const addEndpoints = (traces: FoundTrace[], query: string, signal: AbortSignal): Promise<void> =>
  inBatches(
    traces.filter(({ rootName }) => isRouteless(rootName)),
    async (batch, isListed) =>
      (await import('./endpoints')).setEndpoints(
        batch,
        { isListed, isRoot: isRoot(), hints: splitQuery(query).hints },
        signal,
      ),
  )

/** A search that also has endpoints, and `rootValues` for the traces whose matched spans lack a column, such as a customer. */
export const searchWithRoots: typeof search = async (query, range, options, signal) => {
  const page = await search(query, range, options, signal)
  const columns = (options.columns ?? []).filter((column) => /^(span|resource)?\./.test(column))
  const lacking = page.traces.filter(
    (trace) => trace.rootName && columns.some((column) => !matchedValues(trace, column)),
  )
  const fill = async (traces: FoundTrace[], isListed: string): Promise<void> => {
    const starts = traces.map(({ startMs }) => Math.floor(startMs / 1000))
    const roots = await search(
      `{ ${isListed} && ${isRoot()} } ${splitQuery(query).hints}`,
      { start: Math.min(...starts), end: Math.max(...starts) + 1 },
      { limit: BATCH, spansPerSet: 1, columns },
      signal,
    )
    for (const trace of traces) {
      const root = roots.traces.find(({ id }) => id === trace.id)
      if (root) trace.rootValues = new Map(columns.map((column) => [column, matchedValues(root, column)]))
    }
  }
  await Promise.all([inBatches(lacking, fill), addEndpoints(page.traces, query, signal)])
  return page
}
