import { batch, effect, signal } from '@preact/signals'
import { tenant } from './api/client'
import { redact } from './auth/credential'

export const VIEWS = [
  'overview',
  'service',
  'causes',
  'search',
  'errors',
  'map',
  'trace',
  'sampling',
  'operations',
] as const
export type View = (typeof VIEWS)[number]
export type Params = Record<string, string | undefined>

export interface Route {
  view: View
  /** What follows the view: the id of a trace, the name of a service, or a tab. */
  id: string
  params: Record<string, string>
}

/** Reads the part of the address behind `#`. What is unknown leads to the first page. */
export function parseRoute(hash: string): Route {
  const [path = '', query = ''] = hash.replace(/^#\/?/, '').split(/\?(.*)/s)
  const [first = '', id = ''] = path.split('/')
  const view = VIEWS.find((v) => v === first) ?? 'overview'
  return { view, id: safeDecode(id), params: Object.fromEntries(new URLSearchParams(query)) }
}

const safeDecode = (text: string): string => {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

/** Every address names the tenant, so that it shows the same to whoever gets it. */
export function link(view: View, params: Params = {}, id = ''): string {
  const query = new URLSearchParams()
  for (const [key, value] of Object.entries({ ...params, tenant: tenant.value }))
    if (value) query.set(key, redact(value))
  const text = query.toString()
  return `#/${view}${id ? `/${encodeURIComponent(redact(id))}` : ''}${text ? `?${text}` : ''}`
}

export const route = signal(parseRoute(location.hash))

/** The tenant of an address holds for this tab; the browser's default stays what was entered last. */
function readAddress(): void {
  batch(() => {
    route.value = parseRoute(location.hash)
    tenant.value = route.value.params['tenant'] || tenant.value
  })
}
readAddress()
addEventListener('hashchange', readAddress)

/** Opens another address; Back leads here again. */
export const go = (hash: string): void => {
  location.hash = hash
}

/** Changes parameters of this address. With `replace`, Back skips it. */
export function change(params: Params, how: 'push' | 'replace' = 'push'): void {
  const { view, id, params: old } = route.peek()
  const hash = link(view, { ...old, ...params }, id)
  if (how === 'push') return go(hash)
  history.replaceState(null, '', hash)
  route.value = parseRoute(hash)
}

effect(() => {
  if ((route.value.params['tenant'] ?? '') !== tenant.value) change({}, 'replace')
})
