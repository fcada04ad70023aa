// The status codes of HTTP and RPC.
import { HTTP_STATUS, RPC_STATUS } from './table'

export const STATUS_CODES: string[] = [...HTTP_STATUS, ...RPC_STATUS]

/** `HTTP 503`, `gRPC status 14`. The key may have a scope. */
export const codeText = (key: string, code: string): string =>
  `${key.includes('grpc') ? 'gRPC status' : key.includes('rpc') ? 'RPC status' : 'HTTP'} ${code}`

/** The code of a span, or nothing. An RPC fails with HTTP 200, so its own code comes first. */
export function codeOf(valueOf: (key: string) => string | undefined): string {
  const key = RPC_STATUS.find(valueOf) ?? HTTP_STATUS.find(valueOf)
  return key ? codeText(key, valueOf(key) ?? '') : ''
}
