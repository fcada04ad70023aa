import { computed, signal } from '@preact/signals'
import { ApiError, fetchJson, tenant } from './api/client'
import { pageUrl } from './server'
import type { Limits } from './trace/panel/truncation'

/** One entry of `ui/tenants.json`: how to read the answers for a tenant that is queried. */
interface Tenant extends Limits {
  name: string
  /** The reader has a label policy in it. */
  restricted: boolean
  /** It has or had sampling policies, so its metrics are weighted by default. */
  sampled: boolean
}

const TIMEOUT = 30_000
const RETRY = 5000

const tenants = signal<Tenant[]>([])
let retry: ReturnType<typeof setTimeout> | undefined

export const restricted = computed(() => tenants.value.some((one) => one.restricted))
export const sampled = computed(() => tenants.value.some((one) => one.sampled))
/** Why a span that another one names is not there. */
export const absence = (): string => (restricted.value ? 'hidden or missing' : 'missing')
/** The sizes at which attribute values are truncated. */
export const attributeLimits = computed((): Limits[] => tenants.value)

/** Never fails: what refuses this refuses the queries too, and the views show it. */
export async function loadTenants(): Promise<void> {
  const asked = tenant.peek()
  try {
    const answer = await fetchJson<Tenant[]>(pageUrl('tenants.json'), AbortSignal.timeout(TIMEOUT))
    if (asked === tenant.peek()) tenants.value = answer
  } catch (error) {
    if (asked !== tenant.peek()) return
    clearTimeout(retry)
    if (error instanceof ApiError && error.status >= 400 && error.status < 429) tenants.value = []
    else retry = setTimeout(loadTenants, RETRY)
  }
}
