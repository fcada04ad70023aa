import type { VNode } from 'preact'
import { explain } from '../api/http'
import { serviceClass } from '../parts/common'
import { useLoad } from '../parts/load'
import { loadCauses } from './api'
import type { Sides } from './sides'

const SHOWN = 3

/** The first causes in a line each. `version` changes when they are to be loaded again. */
export function CausesSummary({ sides, version }: { sides: Sides; version: string }): VNode {
  const { data, error, loading } = useLoad(version, (signal) => loadCauses(sides, signal))
  if (error !== undefined && !loading)
    return <p class="muted small">The causes could not be ranked: {explain(error)}</p>
  if (!data) return <p class="muted small">Ranking the causes…</p>
  if (data.causes.length === 0) return <p class={`muted small ${loading ? 'stale' : ''}`}>{data.message}</p>
  return (
    <ol class={`likely ${loading ? 'stale' : ''}`} aria-label="Likely causes">
      {data.causes.slice(0, SHOWN).map(({ service, findings }) => (
        <li key={service} class={serviceClass(service)}>
          <span class="dot" /> <b>{service || 'unnamed'}</b> <span class="muted">{findings[0]?.message}</span>
        </li>
      ))}
    </ol>
  )
}
