/** Samples where unanswered calls lead that name their target in a URL only, which metrics cannot group by host. */
import { search, type FoundSpan } from '../api/search'
import { splitQuery, traceFilters } from '../query'
import { HANDLERS } from '../semconv/conditions'
import { URL as URL_KEYS } from '../semconv/table'
import { allOf, anyOf, fitting, plainPattern, quote } from '../traceql'
import { lacksAnswers, unanswered } from './answers'
import {
  answerCondition,
  callIdentity,
  namingCondition,
  serviceOf,
  URLS,
  type Call,
  type Naming,
} from './calls'
import { CALLER, firstValue } from './labels'
import { fieldOf, type Reader } from './reader'

/** The part of a call's unanswered spans that goes to one host. */
export interface HostShare {
  call: Call
  /** With its port. */
  host: string
  /** The service that answers the caller's other calls to that host. */
  service?: string | undefined
  count: number
  errors: number
}

const TRACES = 30
const ROUNDS = 3
const PARENT_URLS = URLS.map((field) => fieldOf('parent', field))

function hostOf(span: FoundSpan, keys: string[]): string {
  const url = firstValue(span, keys) ?? ''
  return URL.canParse(url) ? new URL(url).host : ''
}

interface Sampling<Item> {
  conditionOf: (item: Item) => string
  query: (condition: string) => string
  columns: string[]
  owns: (item: Item, span: FoundSpan) => boolean
}

/** The newest spans of each item. Frequent items fill a search, so the others are searched for again. */
async function sample<Item>(
  { range, signal }: Reader,
  items: Item[],
  { conditionOf, query, columns, owns }: Sampling<Item>,
): Promise<Map<Item, FoundSpan[]>> {
  const found = new Map<Item, FoundSpan[]>()
  for (let round = 0; round < ROUNDS; round++) {
    const missing = items.filter((item) => !found.has(item))
    const asked = fitting(missing, conditionOf)
    if (asked.length === 0) break
    const page = await search(query(anyOf(asked.map(conditionOf))), range, { limit: TRACES, columns }, signal)
    for (const item of asked) {
      const spans = page.traces.flatMap((trace) => trace.spans).filter((span) => owns(item, span))
      if (spans.length > 0 || !page.next) found.set(item, spans)
    }
  }
  return found
}

/** The spans that meet a condition and have no handler. A pipeline cannot be joined; then those of all traces count. */
function unansweredQuery(query: string, naming: Naming, condition: string): string {
  const { spans, hints } = splitQuery(query)
  const filters = traceFilters(spans) ?? []
  const among = naming.answering.length > 0 ? 'true' : `kind = client || ${HANDLERS}`
  const traces = filters.length > 0 ? `${filters.join(' && ')} && { ${among} } | ` : ''
  return `${traces}{ ${answerCondition(naming)} } !< { ${condition} } ${hints}`
}

async function sampleShares(
  reader: Reader,
  naming: Naming,
  calls: Call[],
  failed: boolean,
): Promise<HostShare[]> {
  const totalOf = (call: Call): number => {
    const { count, errors } = unanswered(call)
    return failed ? errors : count - errors
  }
  const wanted = calls.filter((call) => totalOf(call) > 0).sort((a, b) => totalOf(b) - totalOf(a))
  const spans = allOf(namingCondition(naming, 'span'), `status ${failed ? '=' : '!='} error`)
  const found = await sample(reader, wanted, {
    conditionOf: (call) => callIdentity(call, 'span'),
    query: (condition) => unansweredQuery(reader.query, naming, allOf(spans, condition)),
    columns: URLS,
    owns: (call, { service, name }) => service === serviceOf(call) && name === call.labels['name'],
  })
  return [...found].flatMap(([call, sampled]) => {
    const hosts = sampled.map((span) => hostOf(span, URL_KEYS))
    return [...new Set(hosts)].filter(Boolean).map((host) => {
      const count = (totalOf(call) * hosts.filter((other) => other === host).length) / hosts.length
      return { call, host, count, errors: failed ? count : 0 }
    })
  })
}

async function setServices(reader: Reader, naming: Naming, shares: HostShare[]): Promise<void> {
  const found = await sample(reader, shares, {
    conditionOf: ({ call, host }) => {
      const pattern = quote(`(?i)\\w+://([^/]*@)?${plainPattern(host)}(:80|:443)?([/?#].*)?`)
      const urls = PARENT_URLS.map((field) => `${field} =~ ${pattern}`)
      return allOf(`${CALLER} = ${quote(serviceOf(call))}`, anyOf(urls))
    },
    query: (condition) => reader.spans(allOf(answerCondition(naming), 'parent:kind = client', condition)),
    columns: [CALLER, ...PARENT_URLS],
    owns: ({ call, host }, span) =>
      span.values.get(CALLER) === serviceOf(call) && hostOf(span, PARENT_URLS) === host,
  })
  for (const [share, handlers] of found) {
    const [service, another] = new Set(handlers.map((span) => span.service))
    if (another === undefined) share.service = service
  }
}

/** Failed and successful calls are sampled apart, so that errors go to the host that has them. */
export async function sampleHosts(reader: Reader, naming: Naming, calls: Call[]): Promise<HostShare[]> {
  const open = calls.filter((call) => lacksAnswers(call))
  const both = await Promise.all([true, false].map((failed) => sampleShares(reader, naming, open, failed)))
  const shares = both.flat()
  await setServices(reader, naming, shares)
  return shares
}
