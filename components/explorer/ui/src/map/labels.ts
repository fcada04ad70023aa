/** Reads the labels of grouped spans, and selects those spans again. */
import type { Labels } from '../api/metrics'
import type { FoundSpan } from '../api/search'
import { anyOf, quote } from '../traceql'

export const SERVICE = 'resource.service.name'
export const CALLER = `parent.${SERVICE}`
/** The span's parent is in another service. */
export const CROSSES: string = `${SERVICE} != ${CALLER}`

/** Services that one condition names: more would exceed the URL limit of common proxies. */
const MAX_SERVICES = 30

export const isSet = (value: string | undefined): value is string => value !== undefined && value !== 'nil'

/** An empty text names nothing, like a missing attribute. */
export const isName = (value: string | undefined): value is string => isSet(value) && value !== ''

/** The condition that an attribute names nothing. It is shorter for one that is never empty. */
export const unnamed = (field: string, mayBeEmpty: boolean): string =>
  mayBeEmpty ? `(${field} = nil || ${field} = "")` : `${field} = nil`

export const firstValue = ({ values }: FoundSpan, keys: string[]): string | undefined =>
  keys.map((key) => values.get(key) || undefined).find(isSet)

/** A label as it stands in a query. The server names a missing attribute `nil`, or leaves its label out. */
export function literalOf(literals: Labels, field: string): string {
  const literal = literals[field] ?? '"nil"'
  return literal === '"nil"' && field.includes('span.') ? 'nil' : literal
}

/** The condition for the spans of a group. It also identifies the group, and tells the port 80 from "80". */
export const groupCondition = (literals: Labels, by: string[]): string =>
  by.map((field) => `${field} = ${literalOf(literals, field)}`).join(' && ')

/** Narrows a query to make it cheaper, so it is empty if the services are too many. */
export function amongServices(field: string, services: string[]): string {
  const distinct = [...new Set(services)].sort()
  return distinct.length > MAX_SERVICES ? '' : anyOf(distinct.map((name) => `${field} = ${quote(name)}`))
}
