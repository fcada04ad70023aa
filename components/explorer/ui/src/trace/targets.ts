// Whom client spans call. Their names often don't say: `GET`, `SELECT`.
import { valueText } from './otlp'
import type { FlatSpan } from './span'

const [CLIENT, PRODUCER] = [3, 4]
/** Later client spans of a trace get none: the worker must soon be free for other requests. */
const MAX_SPANS = 10_000
const MAX_CHARACTERS = 200
const PEERS = [
  'messaging.destination.name',
  'peer.service',
  'server.address',
  'net.peer.name',
  'db.namespace',
  'db.name',
]

function targetOf(span: FlatSpan): string {
  const first = (keys: string[]): string =>
    keys.reduce((found, key) => found || valueText(span.attribute(key)), '')
  // Without credentials and the query, which may have secrets.
  const [, host, path = ''] =
    /^\w+:\/\/(?:[^/?#]*@)?([^/?#]+)([^?#]*)/.exec(first(['url.full', 'http.url'])) ?? []
  const peer = host ?? first(PEERS)
  if (!peer || span.name.toLowerCase().includes(peer.toLowerCase())) return ''
  if (span.name.includes('/')) return peer
  return peer + (host ? path : first(['url.path', 'http.target']).replace(/[?#].*/s, ''))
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
