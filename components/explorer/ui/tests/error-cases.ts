// Reads the table of failed spans in core/semconv.
import type { SpanError } from '../src/semconv/error'
import { attributesOf, readCases } from './cases'

export interface ErrorCase {
  name: string
  status: string
  attributes: Record<string, string>
  events: Record<string, string>[]
  /** Its code has no protocol. */
  error: SpanError
}

export const ERROR_CASES: ErrorCase[] = readCases('errors.txt').map((all) => {
  const one = (field: string): string => all(field)[0] ?? ''
  return {
    name: one('case'),
    status: one('status'),
    attributes: attributesOf(one('span')),
    events: all('event').map(attributesOf),
    error: { type: one('type'), code: one('code'), message: one('message') },
  }
})
