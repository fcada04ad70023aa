import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { tenant } from './api/client'
import { Account } from './auth/account'
import { session, start } from './auth/session'
import { setUtc, utc } from './format'
import { Help } from './help'
import { OverviewView } from './overview/view'
import { Failure, IconButton, TenantForm, Toggle } from './parts/common'
import { Icon } from './parts/icon'
import { lazyView } from './parts/lazy'
import { refreshes } from './range'
import { link, route, type View } from './route'
import { SearchField } from './search-field'
import { SearchView } from './search/view'
import { refreshServer, settings } from './server'
import { loadTenants } from './tenants'
import { switchTheme, theme } from './theme'
import { TraceView } from './trace/view'

const TITLES: [View, string][] = [
  ['overview', 'Overview'],
  ['search', 'Search'],
  ['errors', 'Errors'],
  ['causes', 'Causes'],
  ['map', 'Map'],
  ['sampling', 'Sampling'],
  ['operations', 'Status'],
]

const VIEW: Record<View, (props: object) => VNode> = {
  overview: OverviewView,
  service: lazyView(async () => (await import('./service/view')).ServiceView),
  search: SearchView,
  errors: lazyView(async () => (await import('./errors/view')).ErrorsView),
  causes: lazyView(async () => (await import('./causes/view')).CausesView),
  map: lazyView(async () => (await import('./map/view')).MapView),
  trace: TraceView,
  sampling: lazyView(async () => (await import('./sampling/view')).SamplingView),
  operations: lazyView(async () => (await import('./operations/view')).OperationsView),
}

const Login = lazyView(async () => (await import('./auth/login')).Login)

function Explorer(): VNode {
  const help = useSignal(false)
  const tenantForm = useSignal(false)
  const { view } = route.value
  useEffect(() => {
    const abort = new AbortController()
    refreshServer(abort.signal)
    const keys = (event: KeyboardEvent) => {
      const typing = (event.composedPath()[0] as HTMLElement).closest?.('input, textarea, [contenteditable]')
      if (event.key === '?' && !typing) help.value = true
    }
    addEventListener('keydown', keys)
    return () => {
      abort.abort()
      removeEventListener('keydown', keys)
    }
  }, [])
  // The session has loaded them already. Policies may change later.
  const mounted = useRef(false)
  useEffect(() => {
    if (mounted.current) void loadTenants()
    mounted.current = true
  }, [tenant.value, refreshes.value])
  const Current = VIEW[view]
  const { from, to, q } = route.value.params
  return (
    <>
      <header class="top">
        <a class="brand" href={link('overview')}>
          <span class="mark" aria-hidden="true" />
          Vivace
        </a>
        <nav aria-label="Views">
          {TITLES.map(([name, title]) => (
            <a
              key={name}
              href={link(name, name === 'operations' || name === 'sampling' ? {} : { from, to, q })}
              aria-current={view === name ? 'page' : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
        <SearchField />
        {(tenant.value || settings.value?.multitenancy_enabled) && (
          <Toggle on={tenantForm.value} onChange={(on) => (tenantForm.value = on)}>
            {tenant.value ? `Tenant ${tenant.value}` : 'Tenant'}
          </Toggle>
        )}
        <button
          type="button"
          title={utc.value ? 'Times are in UTC. Switch to local time' : 'Times are local. Switch to UTC'}
          onClick={() => setUtc(!utc.value)}
        >
          {utc.value ? 'UTC' : 'Local'}
        </button>
        <IconButton
          icon={theme.value === 'dark' ? 'sun' : 'moon'}
          label={theme.value === 'dark' ? 'Light colours' : 'Dark colours'}
          onClick={switchTheme}
        />
        <a class="icon-button" href={link('trace')} title="Open a trace file" aria-label="Open a trace file">
          <Icon name="open" />
        </a>
        <IconButton class="keys" icon="keyboard" label="Keys and help" onClick={() => (help.value = true)} />
        <Account />
      </header>
      <main>
        {tenantForm.value && <TenantForm retry={() => (tenantForm.value = false)} />}
        <Current key={view} />
      </main>
      {help.value && <Help onClose={() => (help.value = false)} />}
    </>
  )
}

export function App(): VNode {
  const current = session.value
  if (current.state === 'ready') return <Explorer />
  return (
    <main>
      {current.state === 'starting' && <p class="empty muted">Loading…</p>}
      {current.state === 'login' && <Login error={current.error} />}
      {current.state === 'failed' && (
        <section class="empty">
          <h1>Vivace is not available</h1>
          <Failure error={current.error} retry={() => void start()} />
        </section>
      )}
    </main>
  )
}
