/** What the overview and a service's page find out first, and all their parts build on. */
import { loadCounts, type Counted } from '../api/figures'
import { stepFor, storedSpans, sum } from '../api/metrics'
import { withTypedError } from '../api/search'
import { spansQuery } from '../query'
import { lengthOf, type Range } from '../range'
import { DATABASE_CALLS, HANDLERS } from '../semconv/conditions'
import { isLongPoll, LONG_POLLS } from '../semconv/requests'
import { REQUEST_KINDS } from '../semconv/table'
import { distinguish } from '../service-colour'
import { quote } from '../traceql'
import { fitted, loadActivity, type Activity } from './activity'
import { busiest, failing, SERVICE } from './groups'
import { IS_IDLE, IS_ROOT, IS_WORKING_ROOT, isRequest, mayBeRequest, type Scope } from './scope'

export interface Survey {
  /** Differs from that of every other survey. */
  key: string
  /** All spans that the filter lets through. */
  spans: string
  /** Those that rates and durations are about: requests, or with `all` every span. */
  requests: string
  all: boolean
  hasRequests: boolean
  /** Those of `spans`. */
  kinds: Set<string>
  weighted: boolean
  /** What the charts cover, and their step. */
  range: Range
  step: number
  activity: Activity
  /** `requests` by service, the busiest first. A service that has only other spans has a count of 0. */
  services: Counted[]
  /** `requests` by service and name, if they have been counted. */
  named: Counted[] | undefined
  /** If they are wanted and exist: the requests that entered the system, as their roots and as the spans that name them. */
  entry?: Record<'byRoot' | 'byEndpoint', Survey> | undefined
  spanCount: number
  storedSpans: number
}

let surveys = 0

/** Services that one condition names: more would exceed the URL limit of common proxies. */
const MAX_COMMAND_SERVICES = 20

/** Where no root of another kind exists, a plain condition selects the same requests, and is faster. */
export function requestCondition(
  services: Pick<Counted, 'kinds'>[],
  hasLoneCommands: boolean = false,
  root: string = IS_ROOT,
): string {
  const kinds = [...new Set(services.flatMap((service) => [...service.kinds]))].sort()
  if (kinds.some((kind) => !REQUEST_KINDS.includes(kind)))
    return hasLoneCommands ? isRequest(root) : mayBeRequest(root)
  return kinds.length === 1 ? `kind = ${kinds[0]}` : `(${HANDLERS})`
}

/** Counts requests by service, and returns the cheapest condition that selects them. */
export async function loadRequests(
  count: (condition: string) => Promise<Counted[]>,
): Promise<[services: Counted[], condition: string]> {
  const all = await count(mayBeRequest(IS_ROOT))
  // Some rollups lack span names, so conditions have them only where they matter.
  const hasIdle = !all.every(hasOnlyHandlers) && (await count(`${IS_ROOT} && ${IS_IDLE}`)).length > 0
  const root = hasIdle ? IS_WORKING_ROOT : IS_ROOT
  const candidates = hasIdle ? await count(mayBeRequest(root)) : all
  const hasLoneCommands =
    candidates.some(({ kinds }) => kinds.has('client')) &&
    (await count(`${IS_ROOT} && ${DATABASE_CALLS}`)).length > 0
  if (!hasLoneCommands) return [candidates, requestCondition(candidates, false, root)]
  const services = await count(isRequest(root))
  const condition = requestCondition(services, true, root)
  // A service that has nothing but database commands is judged by them.
  const serving = new Set(services.map(({ key }) => key))
  const others = candidates.filter(({ key }) => !serving.has(key)).slice(0, MAX_COMMAND_SERVICES)
  if (others.length === 0) return [services, condition]
  const named = others.map(({ labels }) => `${SERVICE} = ${quote(labels[SERVICE] ?? '')}`).join(' || ')
  return [
    [...services, ...others].sort((a, b) => b.count - a.count),
    `(${condition} || (${root} && (${named})))`,
  ]
}

const hasOnlyHandlers = ({ kinds }: Counted): boolean =>
  [...kinds].every((kind) => REQUEST_KINDS.includes(kind))

export async function loadSurvey(scope: Scope, signal: AbortSignal): Promise<Survey> {
  const { typed, spans, range: asked, weighted } = scope
  const counting = loadCounts(spans, [SERVICE], asked, signal)
  // Many filters, such as one on a route, let only requests through. Then the count of spans is theirs.
  const countRequests = async (condition: string): Promise<Counted[]> =>
    typed && (await counting).every(hasOnlyHandlers)
      ? counting
      : loadCounts(spansQuery(spans, condition), [SERVICE], asked, signal)
  // The table of endpoints needs the names anyway, and they tell whether servers report long polls.
  const countNamed = async (): Promise<[Counted[], string, Counted[]?]> => {
    const [services, condition] = await loadRequests(countRequests)
    if (scope.all || services.length === 0) return [services, condition]
    const named = await loadCounts(spansQuery(spans, condition), [SERVICE, 'name'], asked, signal)
    const working = named.filter(({ labels }) => !isLongPoll(labels['name'] ?? ''))
    if (working.length === named.length) return [services, condition, named]
    const narrower = `${condition} && name !~ ${LONG_POLLS}`
    return [await loadCounts(spansQuery(spans, narrower), [SERVICE], asked, signal), narrower, working]
  }
  const [ofSpans, [ofRequests, condition, named], activity, stored] = await withTypedError(
    typed,
    asked,
    signal,
    Promise.all([
      counting,
      countNamed(),
      loadActivity(spans, asked, signal),
      weighted ? storedSpans(spans, asked, signal) : undefined,
    ]),
  )
  const all = scope.all || ofRequests.length === 0
  const serving = new Set(ofRequests.map(({ key }) => key))
  const idle = ofSpans.filter(({ key }) => !serving.has(key)).map((one) => ({ ...one, count: 0, errors: 0 }))
  const services = all ? ofSpans : [...ofRequests, ...idle]
  distinguish([...busiest(services), ...failing(services), ...services].map(({ key }) => key))
  const range = (scope.fit && fitted(activity)) || asked
  const spanCount = Math.round(sum(ofSpans.map(({ count }) => count)))
  const survey: Survey = {
    key: String(surveys++),
    spans,
    requests: all ? spans : spansQuery(spans, condition),
    all,
    hasRequests: ofRequests.length > 0,
    kinds: new Set(ofSpans.flatMap(({ kinds }) => [...kinds])),
    weighted,
    range,
    step: stepFor(range, sum(services.map(({ count }) => count)) / lengthOf(activity.time)),
    activity,
    services,
    named: all ? undefined : named,
    spanCount,
    storedSpans: stored ?? spanCount,
  }
  if (!scope.entry) return survey
  const requests = { ...survey, all: false }
  return { ...survey, entry: await (await import('./entry')).loadEntry(requests, signal) }
}
