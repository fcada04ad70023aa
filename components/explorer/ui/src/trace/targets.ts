// Whom client spans call. Their names often don't say: `GET`, `SELECT`.
import { codeOf } from '../semconv/codes'
import {
  CALLEE,
  DATABASE_NAME,
  DATABASE_STATEMENT,
  DATABASE_SYSTEM,
  HOST,
  MESSAGING_DESTINATION,
  URL,
  URL_PATH,
} from '../semconv/table'
import { valueText } from './otlp'
import type { FlatSpan } from './span'

const [SERVER, CLIENT, PRODUCER] = [2, 3, 4]
/** Later client spans of a trace get none: the worker must soon be free for other requests. */
const MAX_SPANS = 10_000
const MAX_CHARACTERS = 200
const MAX_CODE = 32
const PEERS = [...MESSAGING_DESTINATION, ...CALLEE, ...HOST, ...DATABASE_NAME]

const includes = (text: string, part: string): boolean => text.toLowerCase().includes(part.toLowerCase())

function targetOf(span: FlatSpan): string {
  const first = (keys: string[]): string =>
    keys.reduce((found, key) => found || valueText(span.attribute(key)), '')
  // Some drivers give all their spans one name, such as `sql.conn.query`.
  const statement = first(DATABASE_STATEMENT)
    .slice(0, 4 * MAX_CHARACTERS)
    .replace(/\s+/g, ' ')
    .trim()
  if (!includes(span.name, /\w+/.exec(statement)?.[0] ?? '')) return statement
  // Without credentials and the query, which may have secrets.
  const [, host, path = ''] = /^\w+:\/\/(?:[^/?#]*@)?([^/?#]+)([^?#]*)/.exec(first(URL)) ?? []
  const peer = host ?? first(PEERS)
  const system = first(DATABASE_SYSTEM)
  if (system && !includes(`${span.name} ${peer}`, system))
    return includes(span.name, peer) ? system : `${system} ${peer}`
  if (includes(span.name, peer)) return ''
  if (span.name.includes('/')) return peer
  return peer + (host ? path : first(URL_PATH).replace(/[?#].*/s, ''))
}

/** By the span's place. */
export function targetsOf(spans: FlatSpan[]): Map<number, string> {
  const targets = new Map<number, string>()
  let left = MAX_SPANS
  spans.forEach((span, place) => {
    const target = (span.kind === CLIENT || span.kind === PRODUCER) && left-- > 0 && targetOf(span)
    if (target) targets.set(place, target.slice(0, MAX_CHARACTERS))
  })
  return targets
}

/** The status codes of calls and their handlers, by the span's place. */
export function codesOf(spans: FlatSpan[]): Map<number, string> {
  const codes = new Map<number, string>()
  let left = MAX_SPANS
  spans.forEach((span, place) => {
    const mayHaveCode = span.kind === CLIENT || span.kind === SERVER || span.error
    const code = mayHaveCode && left-- > 0 && codeOf((key) => valueText(span.attribute(key)))
    if (code) codes.set(place, code.slice(0, MAX_CODE))
  })
  return codes
}
