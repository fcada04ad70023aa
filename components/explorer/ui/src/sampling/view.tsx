import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { tenant } from '../api/client'
import { identity } from '../auth/identity'
import { Failure, IconButton } from '../parts/common'
import { useLoad } from '../parts/load'
import { withUnsampled } from '../query'
import { RECENT_RANGE, refreshes } from '../range'
import { link, route } from '../route'
import { AnomaliesTab } from './anomalies'
import { loadAnomalies, loadSet, loadStats, type SavedSet } from './api'
import { isSampling } from './draft'
import { Editor } from './editor'
import { problemText } from './fields'
import { History } from './history'
import { mayView, READ, useReload } from './parts'
import { Recommendations } from './recommendations'
import { chosenView, Traffic } from './traffic'

const EVERY = 15_000

/** Why every trace is stored. */
function NotSampling({ saved }: { saved: SavedSet }): VNode {
  if (saved.errors.length > 0) {
    return (
      <p class="failure" role="alert">
        The server cannot use the stored policy set, so every trace is stored. Saving new policies replaces
        it. {saved.errors.map((problem) => problemText(problem)).join('; ')}
      </p>
    )
  }
  if (saved.policies.length > 0) {
    const why =
      saved.settings['enabled'] === false ? 'it is disabled in the settings' : 'no policy is enforced'
    return <p class="notice">Sampling is off, because {why}. Every trace is stored.</p>
  }
  return (
    <section class="card introduction">
      <h2>Sampling is off: every trace is stored</h2>
      <p>
        With sampling policies, Vivace looks at each whole trace and stores those that matter, such as errors,
        slow requests and rare paths, and a share of the rest. Counts and rates are then estimated from
        sampling weights, and dropped traces can still be searched for a few minutes.
      </p>
      <p>
        A preview shows what policies would keep of your recent traces. Nothing is dropped until you save.
      </p>
    </section>
  )
}

function PoliciesTab(): VNode {
  const { minutes, unit } = chosenView()
  const loaded = useLoad(String(refreshes.value), loadSet)
  const written = useSignal<SavedSet | undefined>(undefined)
  const saved = (written.value?.version ?? -1) > (loaded.data?.version ?? -1) ? written.value : loaded.data
  const stats = useLoad(`${minutes} ${refreshes.value}`, (signal) => loadStats(minutes, signal))
  useReload(stats, EVERY)
  const onSaved = (set: SavedSet): void => {
    written.value = set
    refreshes.value++
  }
  return (
    <>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      {!saved && loaded.loading && <p class="empty muted">Loading…</p>}
      {saved && (
        <>
          {isSampling(saved) ? <Traffic loaded={stats} /> : <NotSampling saved={saved} />}
          <Editor saved={saved} total={stats.data?.total} unit={unit} onSaved={onSaved} />
          {saved.errors.length === 0 && <Recommendations saved={saved} />}
          {saved.version > 0 && <History saved={saved} onSaved={onSaved} />}
          {isSampling(saved) && (
            <p class="muted">
              Dropped traces are held for a few minutes:{' '}
              <a href={link('search', { q: withUnsampled('', true), from: RECENT_RANGE })}>
                search before sampling
              </a>
              .
            </p>
          )}
        </>
      )}
    </>
  )
}

function Tabs(): VNode {
  const { id, params } = route.value
  const anomalies = useLoad(String(refreshes.value), loadAnomalies)
  useReload(anomalies, EVERY)
  const open = anomalies.data?.episodes.filter(({ state }) => state === 'open').length ?? 0
  const shown = id === 'anomalies'
  const kept = { from: params['from'], unit: params['unit'] }
  return (
    <div class="page sampling">
      <header class="state">
        <h1>Sampling</h1>
        <nav aria-label="Sampling">
          <a href={link('sampling', kept)} aria-current={shown ? undefined : 'page'}>
            Policies
          </a>
          <a href={link('sampling', kept, 'anomalies')} aria-current={shown ? 'page' : undefined}>
            Anomalies {open > 0 && <span class="badge episode-open">{open} open</span>}
          </a>
        </nav>
        <IconButton class="range" icon="refresh" label="Refresh" onClick={() => refreshes.value++} />
      </header>
      {shown ? <AnomaliesTab loaded={anomalies} /> : <PoliciesTab />}
    </div>
  )
}

/** What sampling keeps of one tenant, its policies, and its anomalies. */
export function SamplingView(): VNode {
  useEffect(() => {
    document.title = 'Sampling · Vivace'
  }, [])
  if (!mayView()) {
    return (
      <section class="empty">
        <h1>Sampling needs the scope {READ}</h1>
        <p>
          This page shows which traces are stored, and the policies that decide it. {identity.value?.name} has{' '}
          {identity.value?.scopes.join(', ')}, which is enough to search and open traces.
        </p>
      </section>
    )
  }
  if (tenant.value.includes('|')) {
    return (
      <section class="empty">
        <h1>Choose one tenant</h1>
        <p>Each tenant has its own sampling policies, and {tenant.value} names several.</p>
      </section>
    )
  }
  // Nothing of one tenant may stay on the page, or be saved, for the next.
  return <Tabs key={tenant.value} />
}
