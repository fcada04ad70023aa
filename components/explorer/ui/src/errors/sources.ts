/** Divides the failed spans without an exception by the attributes, or the log of OpenTracing, that name their error. */
import { groupKey, type Labels, type Value } from '../api/metrics'
import { amongServices, isSet, SERVICE } from '../map/labels'
import { hasAny, ofSpan, unset } from '../semconv/conditions'
import { ERROR_MESSAGE, ERROR_TYPE } from '../semconv/table'
import { allOf } from '../traceql'
import { countByTemplate, PAGE, subtract, templateKey, type Count, type Counted } from './count'
import {
  ADDED,
  hasException,
  isOfEvent,
  LOGGED,
  LOGGED_MESSAGE,
  LOGGED_TYPE,
  OPERATION,
  STATUS,
  THROWN,
  withLabels,
} from './labels'

/** The spans that have their type and their message in the same fields. */
export interface Source {
  condition: string
  /** Empty if they have no type. */
  type: string
  message: string
}

const [TYPES, MESSAGES] = [ofSpan(ERROR_TYPE), ofSpan(ERROR_MESSAGE)]
const FIELDS = [...TYPES, ...MESSAGES, LOGGED_TYPE]
const LOGS: Source = { condition: LOGGED, type: LOGGED_TYPE, message: LOGGED_MESSAGE }

/** Sources that share no span, from the combinations of `FIELDS` that occur. Unless those are `all`, others are assumed too. */
export function sourcesOf(found: Labels[], all: boolean): Source[] {
  if (found.length === 0) return []
  const used = (fields: string[]): string[] =>
    fields.filter((field) => found.some((one) => isSet(one[field])))
  const [types, messages] = [used(TYPES), used(MESSAGES)]
  const firstOf = (fields: string[], labels: Labels): string => fields.find((key) => isSet(labels[key])) ?? ''
  const onlyFrom = (fields: string[], field: string): string[] =>
    field ? [...unset(fields.slice(0, fields.indexOf(field))), `${field} != nil`] : unset(fields)
  const occurs = (type: string, message: string): boolean =>
    !all || [...found, {}].some((one) => firstOf(types, one) === type && firstOf(messages, one) === message)
  const ofSpans = [...types, ''].flatMap((type) =>
    [...messages, '']
      .filter((message) => occurs(type, message))
      .map((message) => ({
        condition: allOf(...onlyFrom(types, type), ...onlyFrom(messages, message)),
        type,
        message: message || STATUS,
      })),
  )
  return used([LOGGED_TYPE]).length > 0 ? [LOGS, ...ofSpans] : ofSpans
}

/** Narrows a query to the services of some counts. */
export const servicesOf = (values: Value[]): string =>
  amongServices(
    SERVICE,
    values.map(({ labels }) => labels[SERVICE] ?? ''),
  )

/** Empty if the spans without an exception have only status messages. If there are none, it sends no query. */
export async function findSources(count: Count, values: Value[]): Promise<Source[]> {
  const plain = values.filter(({ labels }) => !hasException(labels))
  if (plain.length === 0) return []
  const found = await count([allOf(servicesOf(plain), hasAny(FIELDS))], FIELDS, PAGE)
  return sourcesOf(
    found.map(({ labels }) => labels),
    found.length < PAGE,
  )
}

/** The condition for the events that name the errors of other spans of the same operations as `some`. Empty if there are none. */
export function betterEvents(some: Value[], all: Value[]): string {
  const operations = new Set(some.map(({ labels }) => groupKey(labels, OPERATION)))
  const others = all.filter(({ labels }) => operations.has(groupKey(labels, OPERATION)))
  const isLogged = ({ labels }: Value): boolean => isSet(labels[LOGGED_TYPE])
  if (!some.some(isLogged) && others.some(isLogged)) return `(${THROWN} || ${LOGGED})`
  return others.some(({ labels }) => hasException(labels)) ? THROWN : ''
}

/** TraceQL cannot select spans without an event, so those with one are subtracted. `known` has their counts. */
async function countSource(count: Count, source: Source, services: string, known: Value[]): Promise<Counted> {
  const { condition, type, message } = source
  const by = [...OPERATION, ...(type ? [type] : []), ...(isOfEvent(message) ? [STATUS] : [])]
  const spans = allOf(services, condition)
  const { values: all, incomplete } = await countByTemplate(count, [spans], by, message, [])
  const events = betterEvents(all, known)
  const named = events ? (await countByTemplate(count, [spans, events], by, message, [])).values : []
  const byTemplate = [...all, ...named].some(({ labels }) => labels[ADDED.example])
  const keyOf = ({ labels }: Value): string =>
    byTemplate ? templateKey(labels, by, message) : groupKey(labels, [...by, message])
  const added: Labels = {
    [ADDED.typeField]: type,
    [ADDED.messageField]: message,
    [ADDED.source]: condition,
    ...(byTemplate && { [ADDED.example]: 'true' }),
  }
  return { values: subtract(all, named, keyOf).map((one) => withLabels(one, added)), incomplete }
}

/** Counts the spans without an exception again, by source. */
export async function splitSources(count: Count, values: Value[], sources: Source[]): Promise<Counted> {
  const plain = values.filter(({ labels }) => !hasException(labels))
  if (sources.length === 0 || plain.length === 0) return { values, incomplete: false }
  const counted: Counted = { values: values.filter(({ labels }) => hasException(labels)), incomplete: false }
  // The logs come first, since their spans are subtracted from the other sources.
  for (const some of [sources.filter((one) => one === LOGS), sources.filter((one) => one !== LOGS)]) {
    const more = await Promise.all(
      some.map((one) => countSource(count, one, servicesOf(plain), counted.values)),
    )
    counted.values = counted.values.concat(more.flatMap((one) => one.values))
    counted.incomplete ||= more.some((one) => one.incomplete)
  }
  return counted
}
