// Finds the endpoints of traces whose roots have no route.
import { search, type FoundTrace } from '../api/search'
import { ENDS_WAY, firstRoutes } from '../semconv/endpoints'

/** Of a root that calls more routes than this, the earliest may be missed. */
const ROUTES = 20

/** Sets the `endpoint` of each trace that reaches a route. `isListed` is the condition for their IDs. */
export async function setEndpoints(
  traces: FoundTrace[],
  { isListed, isRoot, hints }: Record<'isListed' | 'isRoot' | 'hints', string>,
  signal: AbortSignal,
): Promise<void> {
  const found = await search(
    `{ ${isListed} && (${isRoot} || ${ENDS_WAY}) } | ${firstRoutes(isRoot)} ${hints}`,
    {
      start: Math.floor(Math.min(...traces.map(({ startMs }) => startMs)) / 1000),
      end: Math.ceil(Math.max(...traces.map(({ startMs, duration }) => startMs + duration / 1e6)) / 1000) + 1,
    },
    { limit: traces.length, spansPerSet: ROUTES },
    signal,
  )
  for (const trace of traces) {
    const routes = found.traces.find(({ id }) => id === trace.id)?.spans ?? []
    const [first] = routes.toSorted((a, b) => a.startMs - b.startMs || a.id.localeCompare(b.id))
    if (first) trace.endpoint = { service: first.service, name: first.name }
  }
}
