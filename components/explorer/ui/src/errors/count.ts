/**
 * Counts failed spans by operation and message. Messages with an ID in them can be too many to group by, so the server
 * then counts each of their templates by its pattern.
 */
import { byClause, groupKey, instantQuery, type Labels, type Value } from '../api/metrics'
import { spansQuery, splitQuery, withHint } from '../query'
import type { Range } from '../range'
import { NO_WRITER } from '../semconv/writers'
import { allOf, anyOf, fitting, quote } from '../traceql'
import { noneOf, type Exception } from './handled'
import { ADDED, isOfEvent, label, MESSAGE, OPERATION, STATUS, THROWN, TYPE, withLabels } from './labels'
import { template, templatePattern } from './template'

/** Series of the first response. If there are fewer, no other query is needed. */
const FIRST_PAGE = 1000
export const PAGE = 5000
/** Equal counts are listed in the order of their labels, so a response may reveal only one new template. */
const ROUNDS = 32
/** With so many messages, a template is worth a query of its own. */
const FLOOD = 20

export interface Counted {
  values: Value[]
  /** Some messages are missing. */
  incomplete: boolean
}

/** The `limit` largest groups of the failed spans that pass each filter, and whose fatal exception meets `ofEvent`. */
export type Count = (filters: string[], by: string[], limit: number, ofEvent?: string) => Promise<Value[]>

/** A template with many messages. */
interface Flood {
  condition: string
  example: string
}

/** Those with the most messages first. */
function floodsOf(values: Value[], field: string): Flood[] {
  const found = new Map<string, Flood & { messages: number }>()
  for (const example of new Set(values.map(({ labels }) => label(labels, field)))) {
    const condition = `${field} =~ ${quote(templatePattern(template(example)))}`
    found.set(condition, { condition, example, messages: (found.get(condition)?.messages ?? 0) + 1 })
  }
  return [...found.values()]
    .filter(({ messages }) => messages >= FLOOD)
    .sort((a, b) => b.messages - a.messages)
}

/** Counts by the messages in `field`. Floods, first those in `seen`, are taken out until the rest fits a response. */
export async function countByTemplate(
  count: Count,
  [condition = '', ...filters]: string[],
  by: string[],
  field: string,
  seen: Value[],
): Promise<Counted> {
  const countWhere = (ofField: string, labels: string[]): Promise<Value[]> =>
    isOfEvent(field)
      ? count([condition, ...filters], labels, PAGE, ofField)
      : count([allOf(condition, ofField), ...filters], labels, PAGE)
  let floods: Flood[] = []
  let rest = seen
  for (let round = 0; round < ROUNDS; round++) {
    const more = fitting([...floods, ...floodsOf(rest, field)], (flood) => flood.condition)
    if (round > 0 && more.length === floods.length) break
    floods = more
    const unmatched = `!(${anyOf(floods.map((flood) => flood.condition))})`
    // A negated pattern does not match an exception that has no message.
    const others = isOfEvent(field) ? anyOf([`${field} = nil`, unmatched]) : unmatched
    rest = await countWhere(floods.length > 0 ? others : '', [...by, field])
    if (rest.length < PAGE) break
  }
  const counted = await Promise.all(
    floods.map(async (flood) =>
      (await countWhere(flood.condition, by)).map((one) =>
        withLabels(one, { [field]: flood.example, [ADDED.example]: 'true' }),
      ),
    ),
  )
  const pages = [rest, ...counted]
  return { values: pages.flat(), incomplete: pages.some(({ length }) => length >= PAGE) }
}

/** Is equal for the counts with the same labels `by`, and the same template in `field`. */
export const templateKey = (labels: Labels, by: string[], field: string): string =>
  `${groupKey(labels, by)}\0${templatePattern(template(label(labels, field)))}`

/** Counts, less some of their spans. */
export function subtract(all: Value[], some: Value[], keyOf: (one: Value) => string): Value[] {
  const rest = new Map<string, Value>()
  for (const one of [...all, ...some.map((other) => ({ ...other, value: -other.value }))]) {
    const key = keyOf(one)
    rest.set(key, { ...(rest.get(key) ?? one), value: (rest.get(key)?.value ?? 0) + one.value })
  }
  // Sums of weights leave rounding errors.
  return [...rest.values()].filter(({ value }) => value >= 0.5)
}

/**
 * The query's failed spans that pass each filter and whose fatal exception meets a condition, given to a metrics function. With the hint,
 * that condition and the labels read one event: the first that the earliest filter has matched. So that filter skips the handled ones.
 */
export function failedQuery(
  query: string,
  handled: Exception[],
  [first = '', ...others]: string[],
  ofEvent: string,
  metrics: string,
): string {
  // Beside a filter on events, the first filter would choose the event.
  const isEarly = handled.length === 0
  const { spans, hints } = splitQuery(
    spansQuery(query, allOf('status = error', NO_WRITER, isEarly ? first : '')),
  )
  const choice = isEarly ? [] : [`{ ${noneOf(handled)} } || { status = error }`]
  const filters = [isEarly ? '' : first, ...others, ofEvent || 'true']
    .filter(Boolean)
    .map((one) => `{ ${one} }`)
  return withHint(`${[spans, ...choice, ...filters, metrics].join(' | ')} ${hints}`, 'first_event=true')
}

export const counter =
  (query: string, handled: Exception[], range: Range, signal: AbortSignal): Count =>
  async (filters, by, limit, ofEvent = '') => {
    const metrics = `count_over_time()${byClause(by)} | topk(${limit})`
    const counting = failedQuery(query, by.includes(TYPE) ? handled : [], filters, ofEvent, metrics)
    return (await instantQuery(counting, range, signal, limit)).filter(({ value }) => value > 0)
  }

export const firstPage = (count: Count): Promise<Value[]> =>
  count([], [...OPERATION, STATUS, TYPE, MESSAGE], FIRST_PAGE)

/** Its values are `first`, unless that page is full. */
export async function countFailures(count: Count, first: Value[]): Promise<Counted> {
  if (first.length < FIRST_PAGE) return { values: first, incomplete: false }
  const countBy = (condition: string, field: string): Promise<Counted> =>
    countByTemplate(count, [condition], [...OPERATION, TYPE], field, first)
  const [exceptions, statuses] = await Promise.all([countBy(THROWN, MESSAGE), countBy('', STATUS)])
  // TraceQL cannot select spans without an exception. Counted without its message, one that has no type looks like none.
  const lacksType = ({ labels }: Value): boolean => !label(labels, TYPE)
  const untyped = exceptions.values.some(lacksType)
    ? (await countBy(`${MESSAGE} != ""`, STATUS)).values.filter(lacksType)
    : []
  const plain = subtract(statuses.values.filter(lacksType), untyped, ({ labels }) =>
    templateKey(labels, OPERATION, STATUS),
  )
  return {
    values: [...exceptions.values, ...plain.map((one) => withLabels(one, { [ADDED.example]: 'true' }))],
    incomplete: exceptions.incomplete || statuses.incomplete,
  }
}
