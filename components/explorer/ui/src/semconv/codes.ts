// The status codes of RPC, databases and HTTP.
import { DATABASE_STATUS, HTTP_STATUS, RPC_STATUS } from './table'

/** In order of precedence: an RPC fails with HTTP 200. */
export const STATUS_CODES: string[] = [...RPC_STATUS, ...DATABASE_STATUS, ...HTTP_STATUS]

const PROTOCOLS: [part: string, protocol: string][] = [
  ['grpc', 'gRPC status'],
  ['rpc', 'RPC status'],
  ['db.', 'code'],
]

/** `HTTP 503`, `gRPC status 14`. The key may have a scope. */
export const codeText = (key: string, code: string): string =>
  `${PROTOCOLS.find(([part]) => key.includes(part))?.[1] ?? 'HTTP'} ${code}`

/** The code of a span, or nothing. */
export function codeOf(valueOf: (key: string) => string | undefined): string {
  const key = STATUS_CODES.find(valueOf)
  return key ? codeText(key, valueOf(key) ?? '') : ''
}
