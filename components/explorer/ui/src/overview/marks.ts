/** Finds endpoints that are new, and services and consumers that have fallen silent while their callers go on, or fail. */
import {
  byClause,
  groupKey,
  instantQuery,
  rangeQuery,
  stepFor,
  sum,
  type Chart,
  type Series,
  type Value,
} from '../api/metrics'
import { amongServices, CALLER, groupCondition, isSet } from '../map/labels'
import { withPort } from '../map/peers'
import { metricsQuery, unweighted } from '../query'
import { lengthOf, type Range } from '../range'
import { HANDLERS, ofSpan } from '../semconv/conditions'
import { HOST, MESSAGING_DESTINATION } from '../semconv/table'
import { allOf, anyOf, fitting } from '../traceql'
import { lifeOf, type Life } from './activity'
import { OPERATION } from './failing'
import { SERVICE } from './groups'
import type { Survey } from './survey'

/** Above this number of endpoints, only whole services are looked at. */
const MAX_ENDPOINTS = 500
/** Each takes up to five short queries. */
const MAX_SILENCES = 3
/** So many requests must be missing from a time without any, or it may be chance. */
const MISSING = 10
/** Seconds for which spans may still be in their exporter. */
const LAG = 30
const MINUTE = 60
const DESTINATIONS = ofSpan(MESSAGING_DESTINATION)

/** The server spans of a service, or its consumer spans of one name. */
interface Handler {
  service: string
  /** Of a consumer. */
  name: string | undefined
  isConsumer: boolean
  condition: string
  life: Life
}

export interface Silence extends Handler {
  callers: string[]
  /** They no longer call it, but have failed since, as a proxy does whose health check has removed it. */
  callersFail: boolean
}

export interface Marks {
  /** When new endpoints began, in Unix seconds, by service and name. */
  began: Map<string, number>
  silences: Silence[]
}

function livesBy(chart: Chart, fieldsOf: (one: Series) => string[]): (Series & { life: Life })[] {
  const groups = new Map<string, Series[]>()
  for (const one of chart.series) {
    const key = groupKey(one.labels, fieldsOf(one))
    groups.set(key, [...(groups.get(key) ?? []), one])
  }
  return [...groups.values()].flatMap((own) => {
    const life = lifeOf(chart, own)
    return life && own[0] ? { ...own[0], life } : []
  })
}

/** Whether so long a time without requests is unusual. Intervals count too, as requests may come in bursts. */
const isUnusual = (seconds: number, life: Life): boolean =>
  life.intervals > 1 &&
  life.spans >= MISSING / 2 &&
  seconds >= Math.max(MINUTE, lengthOf(life) * Math.max(MISSING / life.spans, 2 / life.intervals))

/** The endpoints that began long after the first request of their service. */
export function findNew(chart: Chart): Marks['began'] {
  const starts = new Map(
    livesBy(chart, () => [SERVICE]).map(({ labels, life }) => [labels[SERVICE], life.start]),
  )
  return new Map(
    livesBy(chart, () => OPERATION)
      .filter(({ labels, life }) => isUnusual(life.start - (starts.get(labels[SERVICE]) ?? 0), life))
      .map(({ labels, life }) => [groupKey(labels, OPERATION), life.start]),
  )
}

/** The handlers whose requests stop long before `end`, the latest first. Of those that stop together, the busiest may have called the others. */
export function findEnded(chart: Chart, end: number): Handler[] {
  const fieldsOf = ({ labels }: Series): string[] =>
    labels['kind'] === 'consumer' && 'name' in labels ? [...OPERATION, 'kind'] : [SERVICE, 'kind']
  const handlers = livesBy(chart, fieldsOf).flatMap((one): Handler[] => {
    const { [SERVICE]: service = '', name, kind } = one.labels
    const [isConsumer, condition] = [kind === 'consumer', groupCondition(one.literals, fieldsOf(one))]
    if (!isConsumer && kind !== 'server') return []
    return [{ service, name: isConsumer ? name : undefined, isConsumer, condition, life: one.life }]
  })
  const isRenamed = ({ service, life }: Handler): boolean =>
    handlers.some(
      (other) =>
        other.service === service &&
        other.life.end > life.end &&
        other.life.start > life.start &&
        Math.abs(other.life.start - life.end) <= Math.max(MINUTE, chart.step),
    )
  const ended = handlers.filter((one) => isUnusual(end - one.life.end, one.life) && !isRenamed(one))
  const latest = Math.max(...ended.map(({ life }) => life.end))
  const age = ({ life }: Handler): number => Math.floor((latest - life.end) / (LAG + chart.step))
  return ended.sort((a, b) => age(a) - age(b) || b.life.spans - a.life.spans)
}

/** The services with at least `least` more failed requests `now` than `before`, and three times as many. */
export function beganToFail(before: Value[], now: Value[], least: number): string[] {
  const earlier = new Map(before.map(({ labels, value }) => [labels[SERVICE], value]))
  return now.flatMap(({ labels: { [SERVICE]: service = '' }, value }) => {
    const usual = earlier.get(service) ?? 0
    return value >= Math.max(3 * usual, usual + least) ? service : []
  })
}

/** The services that sent a handler's last requests, and shortly before `end` still send such spans, or else fail. */
async function loadCallers(
  { condition, isConsumer, life }: Handler,
  step: number,
  end: number,
  signal: AbortSignal,
): Promise<Pick<Silence, 'callers' | 'callersFail'>> {
  const count = async (spans: string, by: string[], range: Range): Promise<Value[]> =>
    (await instantQuery(`${spans} | count_over_time()${byClause(by)}`, range, signal)).filter(
      ({ value }) => value > 0,
    )
  const seconds = Math.max(LAG, Math.ceil((2 * MISSING * lengthOf(life)) / life.spans))
  const last = { start: life.end - Math.max(step, seconds), end: life.end }
  const targets = isConsumer ? DESTINATIONS : withPort(`span.${HOST[0]}`)
  const own = [...OPERATION, 'kind', ...targets]
  const by = [CALLER, 'parent:name', 'parent:kind', ...targets.map((field) => `parent.${field}`)]
  // A poll of the same service may be the parent of a consumer, but has not sent its message.
  const parents = (
    await count(`{ ${condition} && (parent:kind = producer || ${CALLER} != ${SERVICE}) }`, by, last)
  ).filter(({ labels }) => isSet(labels[CALLER]))
  let senders = parents.map(({ literals }) =>
    groupCondition(Object.fromEntries(own.map((field, i) => [field, literals[by[i] ?? ''] ?? '"nil"'])), own),
  )
  // Consumers that only link to their producers are matched by destination.
  if (isConsumer && senders.length === 0)
    senders = (await count(`{ ${condition} }`, DESTINATIONS, last)).flatMap(({ labels, literals }) => {
      const field = DESTINATIONS.find((one) => isSet(labels[one]))
      return field ? DESTINATIONS.map((one) => allOf('kind = producer', `${one} = ${literals[field]}`)) : []
    })
  if (senders.length === 0) return { callers: [], callersFail: false }
  // Another service may have taken over the calls. A message can have several consumers.
  const sent = `${isConsumer ? '' : `{ ${HANDLERS} } !< `}{ ${anyOf(fitting(senders, (one) => one))} }`
  const now = { start: Math.max(life.end, end - LAG - seconds), end: end - LAG }
  const callers = await count(sent, [SERVICE], now)
  if (sum(callers.map(({ value }) => value)) >= MISSING / 3)
    return { callers: callers.map(({ labels }) => labels[SERVICE] ?? ''), callersFail: false }
  const services = amongServices(
    SERVICE,
    parents.map(({ labels }) => labels[CALLER] ?? ''),
  )
  if (isConsumer || !services) return { callers: [], callersFail: false }
  const failed = `{ ${services} && (${HANDLERS}) && status = error }`
  const [before, since] = await Promise.all([
    count(failed, [SERVICE], { start: last.start - lengthOf(now), end: last.start }),
    count(failed, [SERVICE], now),
  ])
  // A request may have called it several times.
  const least = Math.max(MISSING / 3, (lengthOf(now) * life.spans) / lengthOf(life) / 4)
  return { callers: beganToFail(before, since, least), callersFail: true }
}

/** One query that rollups can answer, unless some requests have ended. */
export async function loadMarks(
  { requests, weighted, activity }: Survey,
  isOneService: boolean,
  endpoints: number,
  signal: AbortSignal,
): Promise<Marks> {
  const { whole, time, versions } = activity
  // The page of a service does not know until when the others have spans.
  const end = isOneService
    ? whole.end
    : Math.min(whole.end, lifeOf(versions, versions.series)?.end ?? Infinity)
  const range = { start: time.start, end }
  const by = endpoints > MAX_ENDPOINTS ? [SERVICE, 'kind'] : [...OPERATION, 'kind']
  const counting = metricsQuery(
    weighted ? unweighted(requests) : requests,
    '',
    `count_over_time()${byClause(by)}`,
  )
  const chart = await rangeQuery(counting, range, signal, {
    unfinished: true,
    step: Math.max(10, stepFor(range)),
  })
  const ended = await Promise.all(
    findEnded(chart, end)
      .slice(0, MAX_SILENCES)
      .map(async (one) => ({ ...one, ...(await loadCallers(one, chart.step, end, signal)) })),
  )
  return { began: findNew(chart), silences: ended.filter(({ callers }) => callers.length > 0) }
}
