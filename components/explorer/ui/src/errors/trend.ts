/** The spans of one error group over time, with their status codes, or the calls among them. */
import { byClause, rangeQuery, sum, type Chart, type Labels, type Series } from '../api/metrics'
import { amongServices, isName, SERVICE } from '../map/labels'
import { peerName, withPort } from '../map/peers'
import type { Range } from '../range'
import { codeText } from '../semconv/codes'
import { ofSpan } from '../semconv/conditions'
import { DATABASE_STATUS, HOST, HTTP_STATUS, RPC_STATUS } from '../semconv/table'
import { allOf } from '../traceql'
import { failedQuery } from './count'
import type { ErrorGroup } from './groups'
import type { Exception } from './handled'
import { isOfEvent, label, LOGGED, TYPE } from './labels'
import { namePeer } from './peers'

/** A query takes five fields. */
const FIELDS = 5
/** Status codes, and calls, that a row names. */
export const NAMED = 3
const [COMMON_CODES, RPC_CODES] = [ofSpan([...HTTP_STATUS, ...DATABASE_STATUS]), ofSpan(RPC_STATUS)]
const HOSTS = ofSpan(HOST)
const CALL_FIELDS = ['kind', 'name', ...HOSTS.flatMap(withPort)]

export interface Trend {
  /** Failed spans in each interval. */
  counts: number[]
  /** Unix seconds: the start of the first interval with one. Undefined if that is the first of the range. */
  firstSeen: number | undefined
  /** The last interval with one. */
  lastSeen: Range
  /** For a group without a message, the status codes of its spans: `HTTP 502`. */
  codes: string[]
  /** For a group with a message, the operations and peers of its client spans: `GET → stock:8080`. */
  calls: string[]
  /** The peer of a group without a message, with its service if that is known. */
  peer: string
}

function peerOf(labels: Labels): string {
  const host = HOSTS.find((field) => isName(labels[field]))
  return host ? peerName(withPort(host).map((field) => labels[field])) : ''
}

export async function loadTrend(
  { query, handled, range }: { query: string; handled: Exception[]; range: Range },
  group: ErrorGroup,
  signal: AbortSignal,
): Promise<Trend> {
  const { condition, field, betterEvents, mayHaveCodes } = group
  const [ofSpans, ofEvent] = isOfEvent(field) ? [field === TYPE ? '' : LOGGED, condition] : [condition, '']
  const spans = allOf(amongServices(SERVICE, group.services), ofSpans)
  const namesCalls = group.operation === undefined && group.hasAllOperations
  const count = (by: string[], ...more: string[]): Promise<Chart> => {
    const metrics = `count_over_time()${byClause(by.slice(0, FIELDS))}`
    const counting = failedQuery(query, field === TYPE ? handled : [], [spans, ...more], ofEvent, metrics)
    return rangeQuery(counting, range, signal, { unfinished: true })
  }
  const by = mayHaveCodes ? COMMON_CODES : namesCalls ? CALL_FIELDS : []
  const [{ times, step, series }, others, ofRpc] = await Promise.all([
    count(by),
    // TraceQL cannot select spans without an event.
    betterEvents ? count(by, betterEvents) : undefined,
    mayHaveCodes ? count(RPC_CODES) : undefined,
  ])
  const total = (list: Series[], i: number): number => sum(list.map(({ values }) => values[i] ?? 0))
  const counts = times.map((_, i) => Math.max(0, total(series, i) - total(others?.series ?? [], i)))
  const first = counts.findIndex((count) => count > 0)
  const last = times.findLast((_, i) => counts[i]) ?? range.end
  const keyOf = ({ labels }: Series): string => JSON.stringify(labels)
  const foreign = new Map(others?.series.map((one) => [keyOf(one), sum(one.values)]))
  const ownCount = (one: Series): number => sum(one.values) - (foreign.get(keyOf(one)) ?? 0)
  const largest = [...series, ...(ofRpc?.series ?? [])]
    .filter((one) => ownCount(one) >= 0.5)
    .sort((a, b) => ownCount(b) - ownCount(a))
  const codes = largest.flatMap(({ labels }) =>
    [...COMMON_CODES, ...RPC_CODES]
      .filter((key) => label(labels, key))
      .map((key) => codeText(key, label(labels, key))),
  )
  const calls = largest.map(({ labels }) => labels).filter(({ kind }) => kind === 'client')
  const peers = [...new Set([group.peer, ...calls.map(peerOf)])].filter(Boolean).slice(0, NAMED)
  const names = await Promise.all(peers.map((peer) => namePeer(peer, range, signal)))
  const named = (peer: string): string => names[peers.indexOf(peer)] ?? peer
  const callText = (labels: Labels): string =>
    [labels['name'], named(peerOf(labels))].filter(Boolean).join(' → ')
  return {
    counts,
    peer: named(group.peer),
    codes: [...new Set(codes)],
    calls: [...new Set(calls.map(callText))].filter(Boolean),
    lastSeen: { start: last - step, end: Math.min(range.end, last) },
    firstSeen: first > 0 ? (times[first] ?? 0) - step : undefined,
  }
}
