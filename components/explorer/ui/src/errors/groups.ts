/** Makes error groups from counts of failed spans. */
import { sum, type Labels, type Value } from '../api/metrics'
import { spansQuery } from '../query'
import { allOf, anyOf, quote } from '../traceql'
import { ADDED, isOfEvent, label, messageField, messageOf, STATUS, TYPE, typeField, typeOf } from './labels'
import { betterEvents } from './sources'
import { commonTemplate, template, templatePattern, type Part } from './template'
import { variantsOf } from './variants'

/** Operations that one query names: more would exceed the URL limit of common proxies. */
const OPERATIONS = 10
/** Not all of a group's spans: they are counted by two queries, between which spans arrive. */
const ECHO_SHARE = 0.9

/** Failed spans whose errors have the same type and message template. */
export interface ErrorGroup {
  /** Selects the group among failed spans, once those with `betterEvents` are left out. */
  condition: string
  betterEvents: string
  /** The field with the type. Empty for a group that has only a message, unless that is an exception's. */
  field: string
  type: string
  parts: Part[]
  /** Set for spans without a message that are calls, or have no type either. They are grouped by operation. */
  operation: string | undefined
  /** Of such spans: `HTTP 503`, and whom they call. Else empty. */
  code: string
  peer: string
  /** Its spans have no message, and are not grouped by their status codes. */
  mayHaveCodes: boolean
  /** The most frequent status message, if it adds to an exception that lacks a type or a message. */
  status: string
  /** Those that have it most often first. */
  services: string[]
  /** Conditions for the operations that have it most often. */
  operations: string[]
  hasAllOperations: boolean
  count: number
  /** Its spans have a failed descendant, whose error they pass on. */
  isEcho: boolean
}

/** Labels do not tell a missing attribute from the text `nil`. */
const orMissing = (labels: Labels, key: string, comparison: string): string =>
  (labels[key] ?? 'nil') === 'nil' ? anyOf([`${key} = nil`, `${key} = "nil"`]) : `${key} ${comparison}`

function isByOperation(labels: Labels): boolean {
  if (messageOf(labels) || isOfEvent(typeField(labels))) return false
  return !typeOf(labels).type || ADDED.peer in labels
}

function conditionOf({ labels, literals }: Value, parts: Part[]): string {
  const comparison = parts.some((part) => part.pattern)
    ? `=~ ${quote(templatePattern(parts))}`
    : `= ${quote(parts.map((part) => part.text).join(''))}`
  const [type, message] = [typeField(labels), messageField(labels)]
  const isType = `= ${literals[type] ?? quote(label(labels, type))}`
  if (isOfEvent(type)) return allOf(orMissing(labels, type, isType), orMissing(labels, message, comparison))
  return allOf(
    label(labels, ADDED.source),
    type && `${type} ${isType}`,
    `${message} ${comparison}`,
    isByOperation(labels) ? `name = ${quote(labels['name'] ?? '')}` : '',
    label(labels, ADDED.call),
  )
}

const operationOf = ({ labels }: Value): string =>
  `resource.service.name = ${quote(labels['resource.service.name'] ?? '')} && name = ${quote(labels['name'] ?? '')}`

function mostFrequent(values: Value[], keyOf: (value: Value) => string): string[] {
  const counts = new Map<string, number>()
  for (const one of values) counts.set(keyOf(one), (counts.get(keyOf(one)) ?? 0) + one.value)
  return [...counts].sort((a, b) => b[1] - a[1]).map(([key]) => key)
}

function addedStatus({ labels }: Value): string {
  const [{ type }, message, status] = [typeOf(labels), messageOf(labels), label(labels, STATUS)]
  return Boolean(type) !== Boolean(message) && !(type + message).includes(status) ? status : ''
}

type Member = Value & { parts: Part[] }

const byTemplate = (values: Value[]): Map<string, Member[]> =>
  Map.groupBy(
    values.map((one) => ({ ...one, parts: template(messageOf(one.labels)) })),
    (one) => conditionOf(one, one.parts),
  )

const total = (values: Value[]): number => sum(values.map(({ value }) => value))
const isExample = ({ labels }: Value): boolean => ADDED.example in labels

/** `events` are the counts of all spans whose error is in an event. */
function groupOf(members: Member[], echoes: number, events: Value[]): ErrorGroup {
  const largest = members.reduce((most, one) => (one.value > most.value ? one : most))
  const { labels } = largest
  const templates = [largest, ...members].map((member) => member.parts)
  const parts = members.some(isExample) ? largest.parts : commonTemplate(templates)
  const [field, { type, code }] = [typeField(labels), typeOf(labels)]
  const operations = mostFrequent(members, operationOf)
  const hasOwnCode = code !== '' || ADDED.code in labels
  return {
    condition: conditionOf(largest, parts),
    betterEvents: field === TYPE ? '' : betterEvents(members, events),
    field,
    type,
    parts,
    operation: isByOperation(labels) ? (labels['name'] ?? '') : undefined,
    code: code || label(labels, ADDED.code),
    peer: label(labels, ADDED.peer),
    mayHaveCodes: !messageOf(labels) && !isOfEvent(field) && !hasOwnCode,
    status: mostFrequent(members, addedStatus)[0] ?? '',
    services: mostFrequent(members, (member) => member.labels['resource.service.name'] ?? ''),
    operations: operations.slice(0, OPERATIONS),
    hasAllOperations: operations.length <= OPERATIONS,
    count: total(members),
    isEcho: echoes >= ECHO_SHARE * total(members),
  }
}

/**
 * Groups counts by type and message. Groups in which failures begin come first, then the largest. `echoes` count the spans that have a
 * failed descendant, and `weight` is what one stored span counts.
 */
export function groupErrors(values: Value[], echoes: Value[] = [], weight: number = 1): ErrorGroup[] {
  const echoed = byTemplate(echoes)
  const events = values.filter(({ labels }) => isOfEvent(typeField(labels)))
  const groups = [...byTemplate(values)].flatMap(([key, all]) => {
    const variants = all.some(isExample) ? [{ messages: all, places: [] }] : variantsOf(all, weight)
    return variants.map(({ messages, places }) => {
      const isOwn = ({ parts }: Member): boolean =>
        places.every((place) => parts[place]?.text === messages[0]?.parts[place]?.text)
      return groupOf(messages, total(echoed.get(key)?.filter(isOwn) ?? []), events)
    })
  })
  return groups.sort(
    (a, b) =>
      Number(a.isEcho) - Number(b.isEcho) || b.count - a.count || a.condition.localeCompare(b.condition),
  )
}

export const groupQuery = (query: string, group: ErrorGroup): string =>
  spansQuery(query, `status = error && ${group.condition}`)

/** All spans of the group's operations, failed or not. */
export const peersQuery = (query: string, { operations }: ErrorGroup): string =>
  spansQuery(query, anyOf(operations))
