import type { VNode } from 'preact'
import { explain } from '../api/http'
import { serviceClass } from '../parts/common'
import { useLoad } from '../parts/load'
import { eachFindingOnce, loadCauses, partiesOf } from './api'
import { Operation, signed } from './parts'
import type { Sides } from './sides'

const SHOWN = 3

/** The first causes in a line each. `version` changes when they are to be loaded again. */
export function CausesSummary({ sides, version }: { sides: Sides; version: string }): VNode {
  const { data, error, loading } = useLoad(version, (signal) => loadCauses(sides, signal))
  if (error !== undefined && !loading)
    return <p class="muted small">The causes could not be ranked: {explain(error)}</p>
  if (!data) return <p class="muted small">Ranking the causes…</p>
  // The ranking passes over an operation that only the observed traces have; the critical path does not.
  const [top] = data.traces > 0 && data.baselineTraces > 0 ? data.criticalPath : []
  return (
    <div class={`likely ${loading ? 'stale' : ''}`}>
      {top && top.observed > top.baseline && (
        <p>
          Largest increase in critical time: <Operation spans={top} />, {signed(top.observed - top.baseline)}{' '}
          per request
        </p>
      )}
      {data.causes.length === 0 ? (
        <p class="muted">{data.message}</p>
      ) : (
        <ol aria-label="Likely causes">
          {eachFindingOnce(data.causes)
            .slice(0, SHOWN)
            .map((cause) => (
              <li key={cause.service} class={serviceClass(cause.service)}>
                <span class="dot" /> <b>{partiesOf(cause)}</b>{' '}
                <span class="muted">{cause.findings[0]?.message}</span>
              </li>
            ))}
        </ol>
      )}
    </div>
  )
}
