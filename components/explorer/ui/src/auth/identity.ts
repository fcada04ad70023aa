import { signal } from '@preact/signals'

/** The answer of `/whoami`. */
export interface Identity {
  mode: string
  name: string
  access_policies: string[]
  scopes: string[]
  /** `*` stands for all. */
  tenants: string[]
  expiration: string | null
}

/** Null on a server without the gateway. */
export const identity = signal<Identity | null>(null)

/** In some tenant. The server still decides each request. */
export const hasScope = (scope: string): boolean => identity.value?.scopes.includes(scope) ?? true

export const mayOperate = (): boolean => hasScope('operator')

/** The tenants that the access policies name. */
export const namedTenants = (): string[] => identity.value?.tenants.filter((name) => name !== '*') ?? []

/** Whether the access policies cover a tenant, or all of `a|b`. */
export function mayRead(tenant: string): boolean {
  const allowed = identity.value?.tenants ?? ['*']
  return allowed.includes('*') || tenant.split('|').every((name) => allowed.includes(name))
}
