// Reads the table of failed spans in core/semconv.
import { readFileSync } from 'node:fs'
import type { SpanError } from '../src/semconv/error'

export interface ErrorCase {
  name: string
  status: string
  attributes: Record<string, string>
  events: Record<string, string>[]
  /** Its code has no protocol. */
  error: SpanError
}

const attributesOf = (line: string): Record<string, string> =>
  Object.fromEntries(line ? line.split(' | ').map((pair) => pair.split('=')) : [])

const table = readFileSync(new URL('../../../../core/semconv/errors.txt', import.meta.url), 'utf8')

export const ERROR_CASES: ErrorCase[] = table
  .split('\n\n')
  .slice(1)
  .map((text) => {
    const all = (field: string): string[] =>
      text.split('\n').flatMap((line) => (line.startsWith(`${field}: `) ? line.slice(field.length + 2) : []))
    const one = (field: string): string => all(field)[0] ?? ''
    return {
      name: one('case'),
      status: one('status'),
      attributes: attributesOf(one('span')),
      events: all('event').map(attributesOf),
      error: { type: one('type'), code: one('code'), message: one('message') },
    }
  })
