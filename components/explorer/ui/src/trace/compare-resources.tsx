import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { accessHeaders } from '../api/client'
import { count } from '../format'
import { Failure } from '../parts/common'
import { useLoad } from '../parts/load'
import { TraceClient } from './client'
import { traceUrls } from './open'
import { identifiesInstance, resourceDifferences, type ResourceDifference } from './resources'
import type { TraceState } from './state'

/** The server's diff has no resource attributes, so the other trace is loaded in a worker of its own. */
async function load(state: TraceState, id: string, signal: AbortSignal): Promise<ResourceDifference[]> {
  const other = new TraceClient()
  signal.addEventListener('abort', () => other.close())
  try {
    await other.ask({ type: 'load', id, urls: traceUrls(id, {}), headers: accessHeaders() }, 'trace')
    const theirs = await other.ask({ type: 'resources' }, 'resources')
    const ours = await state.client.ask({ type: 'resources' }, 'resources')
    return resourceDifferences(ours.resources, theirs.resources)
  } finally {
    other.close()
  }
}

/** Versions, regions and other resource attributes that differ between this trace and another. */
export function ResourceComparison({ state, other }: { state: TraceState; other: string }): VNode | null {
  const ready = state.loading.value.state === 'ready'
  const loaded = useLoad(ready ? `${state.trace.value?.id} ${other}` : null, (signal) =>
    load(state, other, signal),
  )
  const every = useSignal(false)
  if (loaded.error !== undefined && !loaded.loading)
    return <Failure error={loaded.error} retry={loaded.retry} />
  if (!loaded.data) return null
  const instances = loaded.data.filter(identifiesInstance)
  const shown = [
    ...loaded.data.filter((item) => !identifiesInstance(item)),
    ...(every.value ? instances : []),
  ]
  return (
    <div>
      <h2>Resource attributes</h2>
      {loaded.data.length === 0 && <p>They are equal in all services that both traces have.</p>}
      {shown.length > 0 && (
        <table aria-label="Resource attributes that differ" class="versus-resources">
          <thead>
            <tr>
              <th>Attribute</th>
              <th>This trace</th>
              <th>Other trace</th>
            </tr>
          </thead>
          <tbody>
            {shown.map(({ key, services, here, there }, i) => (
              <tr key={i}>
                <td>
                  {key} <span class="muted">{services.join(', ')}</span>
                </td>
                <td class="code">{here}</td>
                <td class="code">{there}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {instances.length > 0 && !every.value && (
        <button type="button" class="link" onClick={() => (every.value = true)}>
          Show {count(instances.length, 'difference')} in hosts and instances
        </button>
      )}
    </div>
  )
}
