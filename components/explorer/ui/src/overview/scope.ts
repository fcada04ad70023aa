import { computed, signal } from '@preact/signals'
import { metricsRange } from '../api/metrics'
import { addCondition, isWeighted, readsSample, spansQuery, type Condition } from '../query'
import { currentRange, refreshes } from '../range'
import { change, route } from '../route'
import { sampled } from '../tenants'
import { quote } from '../traceql'

/** False while no matching span is of kind server: then all spans count. */
export const hasRequests = signal(true)

/** What the overview looks at: the filter, its time, and whether only requests count or every span. */
export const scope = computed(() => {
  refreshes.value
  const { params } = route.value
  const spans = spansQuery(params['q'] ?? '')
  const all = params['spans'] === 'all' || !hasRequests.value
  const asked = currentRange()
  const range = metricsRange(asked)
  const weighted = isWeighted(spans, sampled.value)
  return {
    /** The query as it was typed. */
    typed: params['q'] ?? '',
    /** All spans that the filter lets through, with the query's hints. */
    spans,
    /** Those that stand for work: requests that a service answers, or everything. */
    requests: all ? spans : spansQuery(spans, 'kind = server'),
    all,
    /** Spans count by their sampling weights. */
    weighted,
    /** Counts are not exact. */
    estimated: weighted || readsSample(spans),
    range,
    cut: range.start > asked.start,
    key: JSON.stringify([params['q'], params['from'], params['to'], refreshes.value, weighted]),
  }
})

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
