import { link } from './route'
import { plainPattern, quote } from './traceql'

/** The trace id in a text: 32 hex digits, alone, in a log line or in a `traceparent`. */
export function traceIdIn(text: string): string | undefined {
  return /(?<![0-9a-f])[0-9a-f]{32}(?![0-9a-f])/i.exec(text)?.[0].toLowerCase()
}

/** The same, also for an id without its leading zeros, as searches answer with, if it stands alone. */
export const shortTraceIdIn = (text: string): string | undefined =>
  traceIdIn(text) ?? /^\s*([0-9a-f]{17,31})\s*$/i.exec(text)?.[1]?.toLowerCase()

/** The span id of a `traceparent`, which stands behind the trace id. */
const parentIn = (text: string): string | undefined =>
  /00-[0-9a-f]{32}-([0-9a-f]{16})-[0-9a-f]{2}/i.exec(text)?.[1]?.toLowerCase()

/** Where a text leads: an id or a log line to its trace, TraceQL and words to a search. */
export function destination(text: string, range: Record<string, string | undefined>): string {
  const trimmed = text.trim()
  const traceId = shortTraceIdIn(trimmed)
  if (traceId) return link('trace', { span: parentIn(trimmed) }, traceId)
  if (/^[({]|^(by|select)\(/.test(trimmed)) return link('search', { ...range, q: trimmed })
  const spanId = /(?<![0-9a-f])[0-9a-f]{16}(?![0-9a-f])/i.exec(trimmed)?.[0].toLowerCase()
  if (spanId) return link('search', { ...range, q: `{ span:id = "${spanId}" }` })
  return link('search', {
    ...range,
    q: trimmed ? `{ name =~ ${quote(`(?i).*${plainPattern(trimmed)}.*`)} }` : undefined,
  })
}
