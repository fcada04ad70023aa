/** Tells failed calls without a message apart by their peer, and their type or status code. Their names often say only `POST`. */
import { groupKey, type Value } from '../api/metrics'
import { groupCondition, isSet } from '../map/labels'
import { peerName, withPort } from '../map/peers'
import { codeText, STATUS_CODES } from '../semconv/codes'
import { hasAny, ofSpan, unset } from '../semconv/conditions'
import { CALLEE, HOST, HTTP_STATUS } from '../semconv/table'
import { allOf } from '../traceql'
import { PAGE, subtract, type Count, type Counted } from './count'
import { ADDED, label, messageField, messageOf, OPERATION, STATUS, typeField, withLabels } from './labels'
import { betterEvents, servicesOf } from './sources'

const CODES = ofSpan(STATUS_CODES)
/** The last of `CODES`. Most calls have one of these, so their queries do not wait for those of the others. */
const HTTP_CODES = ofSpan(HTTP_STATUS)
const PEERS = ofSpan([...HOST, ...CALLEE.slice(0, 1)])

/** Counts the spans that meet a condition by operation and some more fields. */
type CountBy = (condition: string, by: string[]) => Promise<Value[]>

/** A query has room for one attribute of the peer. The next is asked for only if some spans lack it. */
async function countPeers(count: CountBy, spans: string, by: string[], place: number = 0): Promise<Value[]> {
  const field = PEERS[place] ?? ''
  const lacking = unset(PEERS.slice(0, place))
  const values = await count(allOf(spans, ...lacking), [...by, ...withPort(field)])
  const named = values.filter(({ labels }) => isSet(labels[field]) || place === PEERS.length - 1)
  const calls = named.map((one) =>
    withLabels(one, {
      [ADDED.call]: allOf('kind = client', groupCondition(one.literals, withPort(field)), ...lacking),
      [ADDED.peer]: isSet(one.labels[field]) ? peerName(withPort(field).map((key) => one.labels[key])) : '',
    }),
  )
  return named.length < values.length ? [...calls, ...(await countPeers(count, spans, by, place + 1))] : calls
}

const narrowed = (one: Value, condition: string, code: string): Value =>
  withLabels(one, { [ADDED.call]: allOf(label(one.labels, ADDED.call), condition), [ADDED.code]: code })

/** The same for the attributes of the status code. Each of the `spans` has one of the `fields`, and no code that precedes them. */
async function countCodes(count: CountBy, spans: string, [field, ...others]: string[]): Promise<Value[]> {
  if (!field) return []
  const lacking = unset(CODES.slice(0, CODES.indexOf(field)))
  const values = await countPeers(count, allOf(spans, ...lacking), [field])
  const calls = values
    .filter(({ labels }) => isSet(labels[field]))
    .map((one) =>
      narrowed(
        one,
        allOf(groupCondition(one.literals, [field]), ...lacking),
        codeText(field, label(one.labels, field)),
      ),
    )
  return calls.length < values.length ? [...calls, ...(await countCodes(count, spans, others))] : calls
}

async function countCalls(count: CountBy, type: string): Promise<Value[]> {
  if (type) return countPeers(count, '', [type])
  const noCode = allOf(...unset(CODES))
  const [unanswered, ...answered] = await Promise.all([
    countPeers(count, noCode, []),
    ...[CODES.slice(0, -HTTP_CODES.length), HTTP_CODES].map((fields) =>
      countCodes(count, hasAny(fields), fields),
    ),
  ])
  return [...answered.flat(), ...unanswered.map((one) => narrowed(one, noCode, ''))]
}

/** Divides the `bare` counts, which are those of one source that have no message. */
async function splitSource(count: Count, bare: Value[], all: Value[]): Promise<Value[]> {
  const first = bare[0]?.labels ?? {}
  const [type, source] = [typeField(first), label(first, ADDED.source)]
  const spans = allOf(servicesOf(bare), `kind = client && ${STATUS} = ""`, source)
  const countAmong = (...events: string[]): Promise<Value[]> =>
    countCalls(
      (condition, by) => count([allOf(spans, condition), ...events], [...OPERATION, ...by], PAGE),
      type,
    )
  const errorOf = ({ labels }: Value): string => groupKey(labels, [...OPERATION, type])
  const errors = new Set(bare.map(errorOf))
  const found = (await countAmong()).filter((one) => errors.has(errorOf(one)))
  if (found.length === 0) return bare
  const events = betterEvents(
    found,
    all.filter(({ labels }) => !label(labels, STATUS)),
  )
  const named = events ? await countAmong(events) : []
  const calls = subtract(found, named, (one) => `${errorOf(one)}\0${one.labels[ADDED.call]}`)
  return [
    ...calls.map((one) => withLabels(one, { [ADDED.typeField]: type, [ADDED.source]: source })),
    ...subtract(bare, calls, errorOf).map((one) => withLabels(one, { [ADDED.call]: 'kind != client' })),
  ]
}

/** Divides the counts of spans without any message. If there are none, it sends no query. */
export async function splitCalls(count: Count, values: Value[]): Promise<Counted> {
  const isBare = ({ labels }: Value): boolean => messageField(labels) === STATUS && !messageOf(labels)
  const bySource = Map.groupBy(values.filter(isBare), ({ labels }) => label(labels, ADDED.source))
  let incomplete = false
  const watched: Count = async (filters, by, limit) => {
    const page = await count(filters, by, limit)
    incomplete ||= page.length >= limit
    return page
  }
  const split = await Promise.all([...bySource.values()].map((bare) => splitSource(watched, bare, values)))
  return { values: [...values.filter((one) => !isBare(one)), ...split.flat()], incomplete }
}
