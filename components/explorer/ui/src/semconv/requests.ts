/** The names of spans that have no route, or are no requests. */
import { plainPattern, quote } from '../traceql'
import { LONG_POLL_SUFFIXES, RECEIVE_OPERATIONS, ROUTELESS_NAMES } from './table'

const WITHOUT_ROUTE = `(HTTP )?(${ROUTELESS_NAMES.map(plainPattern).join('|')})|[^/]*/\\*`
const LONG_POLL = `.*(${LONG_POLL_SUFFIXES.map(plainPattern).join('|')})`
const RECEIVE = `(${RECEIVE_OPERATIONS.join('|')})( .*)?|.* receive`

/** Whether a name says nothing about what was asked for, as `GET` does. */
export const isRouteless = (name: string): boolean => new RegExp(`^(?:${WITHOUT_ROUTE})$`).test(name)

/** Whether a server answers such a call only when it has a message. */
export const isLongPoll = (name: string): boolean => LONG_POLL_SUFFIXES.some((end) => name.endsWith(end))

/** The literals of patterns for such names. */
export const ROUTELESS: string = quote(WITHOUT_ROUTE)
export const LONG_POLLS: string = quote(LONG_POLL)
/** The same for the client and consumer spans that fetch messages. */
export const POLLS: string = quote(`${RECEIVE}|${LONG_POLL}`)
