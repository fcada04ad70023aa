/** Selects the requests that entered the system, and the spans that name them. Only proxies and polls take a structural query. */
import { loadCounts } from '../api/figures'
import { stepFor, sum } from '../api/metrics'
import { inMatchingTraces, selectInTraces } from '../query'
import { lengthOf } from '../range'
import { DATABASE, HANDLERS, unset } from '../semconv/conditions'
import { firstRoutes } from '../semconv/endpoints'
import { isRouteless, LONG_POLLS, POLLS } from '../semconv/requests'
import { PREPARATIONS } from '../semconv/waits'
import { OPERATION } from './failing'
import { SERVICE } from './groups'
import { IS_ROOT } from './scope'
import type { Survey } from './survey'

const POLL = `(name =~ ${LONG_POLLS} || ((kind = client || kind = consumer) && name =~ ${POLLS}))`
const PREPARES = `(!(${HANDLERS}) && name =~ ${PREPARATIONS})`
const COMMAND = `(kind = client && !(${unset(DATABASE).join(' && ')}))`

/** Roots that are no requests, unless one of the `handlers` is below them. */
const IDLE = [
  { condition: POLL, handlers: 'kind = consumer' },
  { condition: PREPARES, handlers: HANDLERS },
  { condition: COMMAND, handlers: '' },
]

/** The survey of those requests in whose traces the filter matches a span. Undefined if there are none. */
export async function loadEntry(survey: Survey, signal: AbortSignal): Promise<Survey['entry']> {
  const { spans, range, activity } = survey
  const count = (query: string, by: string[]): ReturnType<typeof loadCounts> =>
    loadCounts(query, by, range, signal)
  const occurs = async (query: string): Promise<boolean> => (await count(query, [])).length > 0
  const found = await Promise.all(
    IDLE.map(async ({ condition, handlers }) => {
      if (!(await occurs(inMatchingTraces(spans, `${IS_ROOT} && ${condition}`)))) return []
      const working = `({ ${handlers} } << { ${IS_ROOT} && ${condition} })`
      return {
        condition,
        working: handlers && (await occurs(selectInTraces(spans, working))) ? [working] : [],
      }
    }),
  )
  const idle = found.flat()
  const isRequest = [IS_ROOT, ...idle.map(({ condition }) => `!${condition}`)].join(' && ')
  const others = idle.flatMap(({ working }) => working)
  const roots = [`{ ${isRequest} }`, ...others].join(' || ')
  const requests = others.length > 0 ? selectInTraces(spans, roots) : inMatchingTraces(spans, isRequest)
  const [services, named] = await Promise.all([count(requests, [SERVICE]), count(requests, OPERATION)])
  if (services.length === 0) return undefined
  const step = stepFor(range, sum(services.map((one) => one.count)) / lengthOf(activity.time))
  const byRoot = { ...survey, requests, services, step, named }
  if (!named.some(({ labels }) => isRouteless(labels['name'] ?? ''))) return { byRoot, byEndpoint: byRoot }
  const routes = firstRoutes(IS_ROOT)
  const endpoints = selectInTraces(spans, `${routes} || (${routes} !<< (${roots}))`)
  return { byRoot, byEndpoint: { ...byRoot, requests: endpoints, named: undefined } }
}
