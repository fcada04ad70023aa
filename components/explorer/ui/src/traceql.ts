/** Texts of TraceQL made from parts that may hold anything. */

/** Characters that end an attribute's name; with them the name is quoted. */
const NEEDS_QUOTES = /[\s{}()=~!<>&|^,"]|^$|^\d/

export const quote = (text: string): string =>
  `"${text.replace(/["\\]/g, '\\$&').replace(/\n/g, '\\n').replace(/\r/g, '\\r').replace(/\t/g, '\\t')}"`

const nameQuote = (text: string): string => `"${text.replace(/["\\]/g, '\\$&')}"`

export const attribute = (
  scope: 'span' | 'resource' | 'event' | 'link' | 'instrumentation',
  key: string,
): string => `${scope}.${NEEDS_QUOTES.test(key) ? nameQuote(key) : key}`

/** Text that a regular expression takes as it is. */
export const plainPattern = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')

export type ValueType = 'string' | 'int' | 'float' | 'bool' | 'keyword' | 'duration'

export const literal = (value: string, type: ValueType): string => (type === 'string' ? quote(value) : value)

/** The literal of a pattern for all values that contain a text, in any case. */
export const containing = (text: string): string => quote(`(?i).*${plainPattern(text)}.*`)

/** The text of such a literal; undefined for any other. */
export function containedText(literal: string): string | undefined {
  const unescape = (text: string): string => text.replace(/\\(.)/g, '$1')
  const text = unescape(unescape(literal.slice('"(?i).*'.length, -'.*"'.length)))
  return containing(text) === literal ? text : undefined
}

/** Joins the conditions that are not empty. Each must have its `||` in parentheses. */
export const allOf = (...conditions: string[]): string => conditions.filter(Boolean).join(' && ')

/** One of the conditions, in a form that `&&` can be added to. */
export const anyOf = (conditions: string[]): string =>
  conditions.length > 1 ? `((${conditions.join(') || (')}))` : conditions.join()

/** Common proxies refuse a URL of more than 8 KiB, and the rest of a query needs room too. */
const URL_BYTES = 5500

const bytesOf = (conditions: string[]): number => String(new URLSearchParams({ q: anyOf(conditions) })).length

/** Whether one query can have all these conditions. */
export const fitsUrl = (conditions: string[]): boolean => bytesOf(conditions) <= URL_BYTES

/** The items whose conditions one query has room for. Earlier ones are preferred. */
export function fitting<T>(items: T[], conditionOf: (item: T) => string, bytes: number = URL_BYTES): T[] {
  const taken: T[] = []
  for (const item of items) if (bytesOf([...taken, item].map(conditionOf)) <= bytes) taken.push(item)
  return taken
}
