import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { fetchAuthorized, fetchJson } from '../api/client'
import { bytes, count, seconds, timestamp } from '../format'
import { useLoad } from '../parts/load'
import { rootUrl } from '../server'

/** An entry of `/status/queries`. */
interface Query {
  id: string
  state: string
  tenant: string
  principal: string
  query: string
  start: number
  end: number
  ageSeconds: number
  cpuSeconds: number
  memoryBytes: number
}

const FIGURES = ['Range', 'Age', 'CPU', 'Memory']
const MAX_ROWS = 50
const CANCEL_TIMEOUT = 8000

/** The queries that have used the most CPU time. They are loaded again whenever `refresh` changes. */
export function Queries({ prefix, refresh }: { prefix: string; refresh: number }): VNode {
  const url = rootUrl('status/queries', prefix)
  const loaded = useLoad(String(refresh), (signal) => fetchJson<{ queries: Query[] }>(url, signal))
  const cancelError = useSignal('')
  const cancel = async (id: string): Promise<void> => {
    const request = { method: 'DELETE', headers: {} }
    const done = fetchAuthorized(`${url}/${id}`, AbortSignal.timeout(CANCEL_TIMEOUT), request)
    cancelError.value = await done.then(
      () => '',
      (error: Error) => error.message,
    )
    loaded.retry()
  }
  const all = [...(loaded.data?.queries ?? [])].sort((one, other) => other.cpuSeconds - one.cpuSeconds)
  return (
    <section class="card">
      <h2>Running and waiting queries</h2>
      {cancelError.value && (
        <p class="notice" role="alert">
          {cancelError.value}
        </p>
      )}
      {all.length === 0 || loaded.error !== undefined ? (
        <p class="muted">
          {loaded.error !== undefined
            ? '/status/queries is not available.'
            : loaded.data
              ? 'None'
              : 'Loading…'}
        </p>
      ) : (
        <div class="scroll" tabIndex={0} role="region" aria-label="Running and waiting queries">
          <table>
            <thead>
              <tr>
                {['Query', 'Tenant', 'State', ...FIGURES, 'Action'].map((name) => (
                  <th key={name} class={FIGURES.includes(name) ? 'number' : undefined}>
                    {name}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {all.slice(0, MAX_ROWS).map((one) => (
                <tr key={one.id}>
                  <td>
                    <code>{one.query}</code>
                  </td>
                  <td>
                    {one.tenant} <span class="muted">{one.principal}</span>
                  </td>
                  <td>{one.state.replaceAll('_', ' ')}</td>
                  <td class="number" title={`From ${timestamp(one.start * 1000)}`}>
                    {seconds(one.end - one.start)}
                  </td>
                  <td class="number">{seconds(one.ageSeconds)}</td>
                  <td class="number">{seconds(one.cpuSeconds)}</td>
                  <td class="number">{bytes(one.memoryBytes)}</td>
                  <td>
                    <button type="button" onClick={() => void cancel(one.id)}>
                      Cancel
                    </button>
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {all.length > MAX_ROWS && (
        <p class="muted">And {count(all.length - MAX_ROWS, 'query', 'queries')} with less CPU time.</p>
      )}
    </section>
  )
}
