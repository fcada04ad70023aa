/** Names a peer that has only a numeric or local address. Server spans tell their own address, so no query has to relate spans. */
import { instantQuery } from '../api/metrics'
import { SERVICE } from '../map/labels'
import { isLocal, withoutPort, withPort } from '../map/peers'
import type { Range } from '../range'
import { HOST } from '../semconv/table'
import { quote } from '../traceql'

const [ADDRESS, PORT] = withPort(`span.${HOST[0]}`)

/** The condition for the server spans at a peer's address. Empty if its host has a name, which says enough. */
export function answersAt(peer: string): string {
  const host = withoutPort(peer)
  const isNameless = isLocal(peer) || /^[\d.]+$|:/.test(host)
  if (host === peer || !isNameless) return ''
  const port = Number(peer.split(':').at(-1))
  return `kind = server && (${ADDRESS} = ${quote(peer)} || (${ADDRESS} = ${quote(host)} && ${PORT} = ${port}))`
}

/** `etcd (10.0.0.7:2379)`, if only that service answers there. Otherwise, and if the query fails, the peer as it is. */
export async function namePeer(peer: string, range: Range, signal: AbortSignal): Promise<string> {
  const spans = answersAt(peer)
  if (!spans) return peer
  const counts = await instantQuery(`{ ${spans} } | count_over_time() by(${SERVICE})`, range, signal).catch(
    () => [],
  )
  const [only, another] = counts.filter(({ value }) => value > 0)
  return only && !another ? `${only.labels[SERVICE]} (${peer})` : peer
}
