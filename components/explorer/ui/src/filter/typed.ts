/** Turns typed text into conditions, with the help of the keys and values that the data has. */
import { loadKeys, loadServices, loadValues } from '../api/tags'
import { isDuration, parseConditions, parseField, type Field, type Term } from '../condition'
import type { Condition } from '../query'
import type { Range } from '../range'
import { quote } from '../traceql'

/** The keys of the range that a field may mean. */
async function keysFor(field: Field, range: Range): Promise<string[]> {
  const keys = await loadKeys(range)
  return keys
    .filter(({ scope, text }) => text === field.attribute || text === scope + field.attribute)
    .map(({ text }) => text)
}

/** The attribute that a typed key means. Fails if the range has none. */
export async function resolveKey(typed: string, range: Range): Promise<string> {
  const field = parseField(typed)
  // The list of keys is capped, so a key with a scope is taken on trust.
  if (field.scope !== 'any') return field.attribute
  const [first, second] = await keysFor(field, range)
  if (first === undefined) throw new Error(`No attribute or service is named "${typed}" in this time range.`)
  return second === undefined ? first : field.attribute
}

/** Adds the scope where only one has the key, and quotes a number or boolean that is stored as a string. */
async function resolveTerm(term: Term, range: Range, signal: AbortSignal): Promise<Condition> {
  const [first, second] = term.scope === 'any' ? await keysFor(term, range) : []
  const attribute = first !== undefined && second === undefined ? first : term.attribute
  const ambiguous = ['int', 'float', 'bool'].includes(term.type) && ['=', '!='].includes(term.operator)
  const values = ambiguous ? await loadValues(attribute, '', range, signal) : []
  const strings = values.length > 0 && values.every(({ literal }) => literal.startsWith('"'))
  return { attribute, operator: term.operator, value: strings ? quote(term.text) : term.value }
}

/** The conditions or the service in a text; null if it is neither. Fails with the reason if a condition is invalid. */
export async function typedConditions(
  text: string,
  range: Range,
  signal: AbortSignal,
): Promise<Condition[] | null> {
  const parsed = parseConditions(text) ?? parseConditions(text, await loadServices(range, signal))
  if (parsed === null) return null
  if (parsed.error !== undefined) throw new Error(parsed.error)
  return Promise.all(parsed.terms.map((term) => resolveTerm(term, range, signal)))
}

/** What was typed as the value of a key, as an operator and exactly one value. */
export function typedValue(attribute: string, typed: string): string {
  const [, operator, text = ''] = /^\s*(=~|!~|!=|>=|<=|==?|>|<)?\s*(.*?)\s*$/s.exec(typed) ?? []
  const value = /^[^"`'].*[\s,&|]/s.test(text) ? quote(text) : text
  return `${operator ?? (isDuration(attribute) ? '>' : '=')} ${value}`
}
