/** Tells failed calls without a message apart by their peer and status code. Their names often say only `POST`. */
import { groupKey, type Labels, type Value } from '../api/metrics'
import { groupCondition, isSet } from '../map/labels'
import { peerName, withPort } from '../map/peers'
import { codeText, STATUS_CODES } from '../semconv/codes'
import { hasAny, ofSpan, unset } from '../semconv/conditions'
import { HOST } from '../semconv/table'
import { allOf } from '../traceql'
import { hasException, label, OPERATION, PAGE, STATUS, subtract, THROWN, type Count } from './count'

/** The labels that such calls get: the condition that selects them, and what is shown. */
export const [CALL, PEER, CODE] = ['call', 'peer', 'code'] as const
const [CODES, HOSTS] = [ofSpan(STATUS_CODES), ofSpan(HOST)]
/** Selects the spans that stay grouped by their name alone. */
export const NO_CALL: string = `(kind != client || (${allOf(...unset(CODES))}))`

/** A query has room for one attribute of the code and one of the host. The next is asked for only if some spans lack it. */
async function countCalls(count: Count, spans: string, codes: string[], hosts: string[]): Promise<Value[]> {
  const [[code, ...otherCodes], [host, ...otherHosts]] = [codes, hosts]
  if (!code || !host) return []
  const by = [code, ...withPort(host)]
  const values = await count(spans, [...OPERATION, ...by], PAGE)
  const coded = values.filter(({ labels }) => isSet(labels[code]))
  const named = coded.filter(({ labels }) => isSet(labels[host]) || otherHosts.length === 0)
  const others = await Promise.all([
    coded.length < values.length ? countCalls(count, `${spans} && ${code} = nil`, otherCodes, hosts) : [],
    named.length < coded.length ? countCalls(count, `${spans} && ${host} = nil`, [code], otherHosts) : [],
  ])
  const lacking = unset([...CODES.slice(0, CODES.indexOf(code)), ...HOSTS.slice(0, HOSTS.indexOf(host))])
  const describe = ({ labels, literals }: Value): Labels => ({
    ...labels,
    [CALL]: allOf('kind = client', groupCondition(literals, by), ...lacking),
    [PEER]: isSet(labels[host]) ? peerName(withPort(host).map((key) => labels[key])) : '',
    [CODE]: codeText(code, label(labels, code)),
  })
  return [...named.map((one) => ({ ...one, labels: describe(one) })), ...others.flat()]
}

/** Divides the counts of spans without any message. If there are none, it sends no query. */
export async function splitCalls(values: Value[], count: Count): Promise<Value[]> {
  const isBare = ({ labels }: Value): boolean => !hasException(labels) && !label(labels, STATUS)
  const operationOf = ({ labels }: Value): string => groupKey(labels, OPERATION)
  const operations = new Set(values.filter(isBare).map(operationOf))
  if (operations.size === 0) return values
  const isOwn = (one: Value): boolean => operations.has(operationOf(one))
  const spans = `kind = client && ${STATUS} = "" && ${hasAny(CODES)}`
  const all = (await countCalls(count, spans, CODES, HOSTS)).filter(isOwn)
  if (all.length === 0) return values
  // TraceQL cannot select spans without an exception.
  const mayThrow = values.some((one) => isOwn(one) && !isBare(one) && !label(one.labels, STATUS))
  const thrown = mayThrow ? await countCalls(count, allOf(spans, THROWN), CODES, HOSTS) : []
  const calls = subtract(all, thrown, ({ labels }) => groupKey(labels, [...OPERATION, CALL]))
  return [
    ...values.filter((one) => !isBare(one)),
    ...calls,
    ...subtract(values.filter(isBare), calls, operationOf),
  ]
}
