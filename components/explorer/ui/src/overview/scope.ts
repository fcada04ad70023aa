import { computed } from '@preact/signals'
import { aligned, metricsRange } from '../api/metrics'
import { addCondition, isWeighted, readsSample, spansQuery, type Condition } from '../query'
import { currentRange, isRelative, refreshes } from '../range'
import { change, route } from '../route'
import { DATABASE, HANDLERS, unset } from '../semconv/conditions'
import { POLLS } from '../semconv/requests'
import { PREPARATIONS } from '../semconv/waits'
import { sampled } from '../tenants'
import { quote } from '../traceql'

/** Rollups and projections know roots by their nested set, and have no parent IDs. */
export const IS_ROOT = 'nestedSetParent < 0'

/** Spans that only get a connection, do a driver's bookkeeping, or poll for messages. */
export const IS_IDLE = `(name =~ ${PREPARATIONS} || (kind = client && name =~ ${POLLS}))`

export const IS_WORKING_ROOT = `(${IS_ROOT} && !${IS_IDLE})`

/** The condition for a request: a span in which a service answers a call or takes a message, or a root other than a database command. */
export const isRequest = (root: string): string =>
  `(${HANDLERS} || (${root} && (kind != client || (${unset(DATABASE).join(' && ')}))))`

/** Requests and lone database commands. It reads no attribute, so rollups can answer it. */
export const mayBeRequest = (root: string = IS_WORKING_ROOT): string => `(${HANDLERS} || ${root})`

/** What the views with metrics look at: the filter and its time. */
export const scope = computed(() => {
  const { view, id, params } = route.value
  const { q: typed = '', from, to } = params
  const query = view === 'service' ? addCondition(typed, isService(id)) : typed
  const spans = spansQuery(query)
  const asked = currentRange()
  const range = metricsRange(asked)
  const weighted = isWeighted(spans, sampled.value)
  return {
    /** The query as it was typed. */
    typed,
    /** On the page of a service, that query narrowed to it. */
    query,
    /** For links to other views of the same spans. */
    links: { q: query, from, to },
    /** All spans that the filter lets through, with the query's hints. */
    spans,
    /** Rates and durations are wanted of every span, not only of requests. */
    all: params['spans'] === 'all',
    /** They are wanted of the requests that entered the system, not of those of each service. */
    entry: params['spans'] === 'entry',
    /** Spans count by their sampling weights. */
    weighted,
    /** Counts are not exact. */
    estimated: weighted || readsSample(spans),
    range: isRelative(params) ? aligned(range) : range,
    cut: range.start > asked.start,
    /** Charts may leave out time without data, unless the user has chosen both ends. */
    mayFit: isRelative(params),
    fit: isRelative(params) && params['fit'] !== 'no',
    key: JSON.stringify([query, from, to, refreshes.value, weighted]),
  }
})
export type Scope = typeof scope.value

/** Stands before a count, if that is an estimate. */
export const about = (): string => (scope.value.estimated ? '≈\u00a0' : '')

export const filterBy = (...conditions: Condition[]): void =>
  change({ q: conditions.reduce(addCondition, route.peek().params['q'] ?? '') })

export const equals = (attribute: string, value: string): Condition => ({
  attribute,
  operator: '=',
  value: quote(value),
})

export const isService = (service: string): Condition => equals('resource.service.name', service)

/** Nanoseconds as a TraceQL duration, with the digits that the page shows elsewhere: `1.07s`, `537ms`. */
export function durationText(nanos: number): string {
  const power = Math.max(0, Math.min(3, Math.floor(Math.log10(nanos) / 3)))
  const value = nanos / 1000 ** power
  return `${Number(value.toPrecision(3))}${['ns', 'us', 'ms', 's'][power]}`
}
