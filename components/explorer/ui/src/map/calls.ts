/** Counts calls on the caller's side, so that those that never arrived count too. */
import type { Labels } from '../api/metrics'
import { DATABASE, HANDLERS, hasAny, ofSpan, unset } from '../semconv/conditions'
import { CALLEE, HOST, MESSAGING_DESTINATION, MESSAGING_SYSTEM, URL } from '../semconv/table'
import { NETWORK_WAITS } from '../semconv/waits'
import { allOf } from '../traceql'
import { amongServices, CROSSES, isName, literalOf, SERVICE, unnamed } from './labels'
import { peerName, withPort } from './peers'
import { fieldOf, type Group, type Reader, type Side } from './reader'

type Kind = 'client' | 'producer'

/** One way in which spans name their target. A query takes five fields, so each way has its own queries. */
export interface Naming {
  kind: Kind
  type: 'destination' | 'peer' | 'url' | 'none'
  /** Its spans have one of these attributes, if there are any. */
  has: string[]
  /** They have none of these, which would name the target better. */
  lacks: string[]
  /** Those of `has` and `lacks` that are empty in some spans. */
  empty: string[]
  /** What tells its calls apart. Metrics cannot group by the host of a URL, so there it is the span name. */
  fields: string[]
  /** Some client spans only wait for a connection, and are no calls. The condition for that is long, so it is used only then. */
  skipsWaits: boolean
  /** The services in which other spans than handlers answer calls too. */
  answering: string[]
}

/** The spans of one service with the same target or, if they name none, with the same name. */
export interface Call extends Group {
  naming: Naming
  /** By the service that answers, with the figures of the calling spans. */
  answers: Group[]
  /** Its counts are only a part of the spans that it selects. */
  isPart?: boolean
}

export const DESTINATIONS: string[] = ofSpan(MESSAGING_DESTINATION)
export const URLS: string[] = ofSpan(URL)
/** The first of these that a span has names its peer. */
const PEERS = ofSpan([...CALLEE, ...HOST])
/** Spans with one of these lead to a database or a queue, whoever answers them. */
export const SYSTEMS: string[] = [...DATABASE, ...ofSpan(MESSAGING_SYSTEM)]

/** The namings that spans may use, given the combinations of `PEERS` that they have. */
export function namingsOf(kind: Kind, found: Labels[], skipsWaits: boolean = false): Naming[] {
  const used = new Set(found.map((labels) => PEERS.find((field) => isName(labels[field]))))
  const empty = PEERS.filter((field) => found.some((labels) => labels[field] === ''))
  const namings: Naming[] = []
  const add = (type: Naming['type'], has: string[], fields: string[]): void => {
    const lacks = [...SYSTEMS, ...namings.flatMap((better) => better.has)]
    namings.push({ kind, type, has, fields, lacks, empty, skipsWaits, answering: [] })
  }
  if (kind === 'producer' && found.length > 0)
    for (const field of DESTINATIONS) add('destination', [field], [field])
  for (const field of PEERS.filter((one) => used.has(one)))
    add('peer', [field], kind === 'client' ? withPort(field) : [field])
  if (used.has(undefined)) {
    if (kind === 'client') add('url', URLS, ['name'])
    add('none', [], ['name'])
  }
  return namings
}

/** The fields that identify a call. */
export const callFields = ({ fields }: Naming, side: Side): string[] =>
  [SERVICE, ...fields].map((field) => fieldOf(side, field))

/** The spans that answer a call, if it is their parent. */
export const answerCondition = ({ answering }: Naming): string =>
  answering.length > 0
    ? `(${HANDLERS} || (${allOf(amongServices(SERVICE, answering), CROSSES)}))`
    : `(${HANDLERS})`

/** Spans that are not meant to have a handler below them. */
export const noCaller = (side: Side): string =>
  ['client', 'producer'].map((kind) => `${fieldOf(side, 'kind')} != ${kind}`).join(' && ')

/** Selects the calling spans or, by their parents, the spans that answer them. */
export const namingCondition = (naming: Naming, side: Side): string =>
  allOf(side === 'parent' ? answerCondition(naming) : '', callerCondition(naming, side))

/** Selects the calling spans, or all their children. */
export function callerCondition({ kind, has, lacks, empty, skipsWaits }: Naming, side: Side): string {
  const onSide = (field: string): string => fieldOf(side, field)
  return allOf(
    `${onSide('kind')} = ${kind}`,
    has.length > 0 ? hasAny(has.map(onSide)) : '',
    ...has.filter((field) => empty.includes(field)).map((field) => `${onSide(field)} != ""`),
    ...lacks.map((field) => unnamed(onSide(field), empty.includes(field))),
    skipsWaits && side === 'span' ? `name !~ ${NETWORK_WAITS}` : '',
  )
}

/** Selects one call among those of its naming. */
export const callIdentity = ({ naming, literals }: Call, side: Side): string =>
  allOf(
    ...callFields(naming, 'span').map((field) => `${fieldOf(side, field)} = ${literalOf(literals, field)}`),
  )

export const callCondition = (call: Call, side: Side): string =>
  allOf(callIdentity(call, side), namingCondition(call.naming, side))

export const serviceOf = ({ labels }: { labels: Labels }): string => labels[SERVICE] ?? ''

export const peerOf = ({ naming, labels }: Call): string | undefined =>
  naming.type === 'peer' ? peerName(naming.fields.map((field) => labels[field])) : undefined

/** The calls of all services, by naming. They have no p95 and no answers yet. */
export async function countCalls(reader: Reader, kind: Kind): Promise<[Naming, Call[]][]> {
  const spans = allOf(`kind = ${kind}`, ...unset(SYSTEMS))
  const [found, waits] = await Promise.all([
    reader.values(spans, PEERS),
    kind === 'client' ? reader.values(allOf(`name =~ ${NETWORK_WAITS}`, spans), []) : [],
  ])
  const combinations = found.map(({ labels }) => labels)
  const counted = await Promise.all(
    namingsOf(kind, combinations, waits.length > 0).map(async (naming): Promise<[Naming, Call[]]> => {
      const groups = await reader.count(namingCondition(naming, 'span'), callFields(naming, 'span'))
      return [naming, groups.map((group) => ({ ...group, naming, answers: [] }))]
    }),
  )
  return counted.filter(([, calls]) => calls.length > 0)
}

export function setCallP95(reader: Reader, naming: Naming, calls: Call[]): Promise<void> {
  const condition = allOf(namingCondition(naming, 'span'), amongServices(SERVICE, calls.map(serviceOf)))
  return reader.setP95(calls, condition, callFields(naming, 'span'))
}
