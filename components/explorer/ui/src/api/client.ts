import { signal } from '@preact/signals'
import { bearer, credential, redact } from '../auth/credential'
import { identity } from '../auth/identity'
import { ApiError, fetchBytes, parseResponse } from './http'

export { ApiError }

/** The page is at `<prefix>/ui/`, the API beside it. */
export const apiUrl = (path: string, params: Record<string, string | number | undefined> = {}): string => {
  const url = new URL(`../api/${redact(path)}`, document.baseURI)
  for (const [key, value] of Object.entries(params)) {
    if (value !== undefined) url.searchParams.set(key, redact(String(value)))
  }
  return url.href
}

const TENANT = 'vivace.tenant'
/** The tenant that was entered last in this browser. */
export const defaultTenant = (): string => localStorage.getItem(TENANT) ?? ''
export const tenant = signal(defaultTenant())
/** The last refusal for lack of a valid credential. */
export const unauthenticated = signal<ApiError | null>(null)

export function setTenant(name: string): void {
  tenant.value = redact(name)
  localStorage.setItem(TENANT, tenant.value)
}

/** The credential and the tenant, for every request. */
export function accessHeaders(): Record<string, string> {
  if (tenant.value === '') return bearer(credential())
  // `fetch` would refuse the header with the error that it has for a server that is down.
  if (/[^ -~]/.test(tenant.value))
    throw new ApiError(0, `Invalid tenant ID "${tenant.value}": only ASCII characters are allowed.`)
  return { ...bearer(credential()), 'X-Scope-OrgID': tenant.value }
}

/** Without the gateway this is a 401, with it a 400. */
export const lacksTenant = (error: unknown): boolean =>
  error instanceof ApiError && /no org id|access policy has several tenants/.test(error.message)

/** Notes that a login is needed, whoever has found out. */
export function noteRefusal(error: ApiError): void {
  if (error.status === 401 && !lacksTenant(error)) unauthenticated.value = error
}

// Browsers open six connections to a plain HTTP port. Four for queries leave room for a trace.
const LIMIT = 4
let running = 0
const waiting: (() => void)[] = []

async function turn<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  if (running >= LIMIT) await new Promise<void>((resolve) => waiting.push(resolve))
  running++
  try {
    signal.throwIfAborted()
    return await work()
  } finally {
    running--
    waiting.shift()?.()
  }
}

const ATTEMPTS = 4
const MAX_WAIT_SECONDS = 5

/** A view sends many requests at once, and would never load whole under the read limits of an access policy. */
async function fetchWithinLimits(url: string, init: RequestInit): ReturnType<typeof fetchBytes> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await fetchBytes(url, init)
    } catch (error) {
      const wait = identity.peek() && error instanceof ApiError && error.status === 429 ? error.retryAfter : 0
      if (wait === 0 || wait > MAX_WAIT_SECONDS || attempt === ATTEMPTS) throw error
      await new Promise((resolve) => setTimeout(resolve, wait * 1000))
    }
  }
}

/** Any request, with the credential and the tenant. */
export async function fetchAuthorized(
  url: string,
  signal: AbortSignal,
  init: RequestInit & { headers: Record<string, string> },
): Promise<string> {
  const headers = { ...init.headers, ...accessHeaders() }
  try {
    const { bytes } = await turn(signal, () => fetchWithinLimits(url, { ...init, headers, signal }))
    return new TextDecoder().decode(bytes)
  } catch (error) {
    if (error instanceof ApiError) noteRefusal(error)
    throw error
  }
}

/** With a `body` the request is a POST of JSON. */
export function fetchText(
  url: string,
  signal: AbortSignal,
  accept = 'application/json',
  body?: object,
): Promise<string> {
  const init = body
    ? { method: 'POST', body: JSON.stringify(body), headers: { accept, 'content-type': 'application/json' } }
    : { headers: { accept } }
  return fetchAuthorized(url, signal, init)
}

export async function fetchJson<T>(url: string, signal: AbortSignal, body?: object): Promise<T> {
  return parseResponse<T>(url, await fetchText(url, signal, 'application/json', body))
}
