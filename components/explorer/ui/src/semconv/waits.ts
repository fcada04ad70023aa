// Spans that wait for a connection or do a driver's bookkeeping, and spans that have waited in a queue.
import { plainPattern, quote } from '../traceql'
import { BOOKKEEPING_NAMES, CONNECT_NAMES, POOL_WAIT_PATTERNS } from './table'

const patternOf = (names: string[]): string =>
  names.map((name) => plainPattern(name).replace('\\*', '.*')).join('|')

const WAITS = patternOf([...CONNECT_NAMES, ...POOL_WAIT_PATTERNS])

/** Whether a span of this name opens a connection, or waits for one of a pool. */
export const isConnectionWait = (name: string): boolean => new RegExp(`^(?:${WAITS})$`).test(name)
export const isBookkeeping = (name: string): boolean => BOOKKEEPING_NAMES.includes(name)

/** The literal of a pattern for the names of both. */
export const PREPARATIONS: string = quote(`${WAITS}|${patternOf(BOOKKEEPING_NAMES)}`)

/** The spans of a database's client that are neither. */
export const SENDS_STATEMENT: string = `name !~ ${PREPARATIONS}`

/** The literal of a pattern for such spans outside of databases. There, `connect` or `Broker.getConnection` can be a real call. */
export const NETWORK_WAITS: string = quote(
  patternOf([...CONNECT_NAMES, ...POOL_WAIT_PATTERNS.filter((name) => /^http/i.test(name))]),
)

/** The spans that can have a queue time. */
export const RECEIVERS = '(kind = consumer || ((kind = server || kind = client) && parent:kind = producer))'

/** The rule of `span:queueTime`. Unless a span starts after its parent's end, it may be a mere step of that parent. */
export function hasQueueTime(parentKind: string, kind: string, isAfter: boolean): boolean {
  if (kind === 'consumer') return isAfter || parentKind === 'producer' || parentKind === 'client'
  return parentKind === 'producer' && (kind === 'server' || (kind === 'client' && isAfter))
}
