/** A peer is named by its host and port. */

/** For each attribute with a host, the one with its port. */
const PORTS: Record<string, string> = {
  'span.server.address': 'span.server.port',
  'span.net.peer.name': 'span.net.peer.port',
}
/** URLs and some instrumentation leave these out, which must not make a second peer. */
const IMPLIED_PORTS = ['nil', '', '80', '443']

/** An attribute and, if it has a host, that of the port. */
export const withPort = (field: string): string[] => [field, PORTS[field] ?? []].flat()

export const withoutPort = (peer: string): string =>
  /^\[(.*)\]:\d+$/.exec(peer)?.[1] ?? /^([^:]*):\d+$/.exec(peer)?.[1] ?? peer

/** From the values of `withPort`. */
export function peerName([host = '', port = '']: (string | undefined)[]): string {
  if (IMPLIED_PORTS.includes(port) || withoutPort(host) !== host) return host
  return /^[^[]*:/.test(host) ? `[${host}]:${port}` : `${host}:${port}`
}

/** Such a host says nothing about the peer. */
export const isLocal = (peer: string): boolean =>
  /^(localhost|127(\.\d+){3}|\[?::1\]?|host\.docker\.internal|\/.*)$/.test(withoutPort(peer))
