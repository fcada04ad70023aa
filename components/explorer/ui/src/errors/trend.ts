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

/** A query takes five fields. */
const FIELDS = 5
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
}

/** Empty unless they are client spans. */
function callText(labels: Labels): string {
  if (labels['kind'] !== 'client') return ''
  const host = HOSTS.find((field) => isName(labels[field]))
  const peer = host && peerName(withPort(host).map((field) => labels[field]))
  return [labels['name'], peer].filter(Boolean).join(' → ')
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
  return {
    counts,
    codes: [...new Set(codes)],
    calls: [...new Set(largest.map(({ labels }) => callText(labels)))].filter(Boolean),
    lastSeen: { start: last - step, end: Math.min(range.end, last) },
    firstSeen: first > 0 ? (times[first] ?? 0) - step : undefined,
  }
}
