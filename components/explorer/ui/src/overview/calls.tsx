import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { search } from '../api/search'
import { Failure, serviceClass } from '../parts/common'
import { useLoad } from '../parts/load'
import { currentRange } from '../range'
import { change, route } from '../route'
import { quote } from '../traceql'
import { isService, scope } from './scope'
import { writeConditions } from '../query'

const SAMPLE = 200

/** The services that a service calls, or is called by, in a sample of traces. */
function Neighbours({ service, direction }: { service: string; direction: 'calls' | 'callers' }): VNode {
  const own = `{ resource.service.name = ${quote(service)} }`
  const other = `{ resource.service.name != ${quote(service)} }`
  const query = direction === 'calls' ? `${own} > ${other}` : `${own} < ${other}`
  const loaded = useLoad(scope.value.key + query, async (signal) => {
    const { traces } = await search(query, currentRange(), { limit: SAMPLE }, signal)
    const counts = new Map<string, number>()
    for (const trace of traces) {
      for (const name of new Set(trace.spans.map((span) => span.service)))
        counts.set(name, (counts.get(name) ?? 0) + 1)
    }
    return { traces: traces.length, counts: [...counts].sort((a, b) => b[1] - a[1]) }
  })
  if (loaded.error !== undefined && !loaded.loading)
    return <Failure error={loaded.error} retry={loaded.retry} />
  if (!loaded.data) return <p class="muted">Looking…</p>
  const { traces, counts } = loaded.data
  return (
    <div>
      <h3>
        {direction === 'calls' ? `${service} calls` : `${service} is called by`}{' '}
        <span class="muted">
          {traces === 0
            ? 'nothing in this time'
            : `in ${traces} traces${traces === SAMPLE ? ', a sample' : ''}`}
        </span>
      </h3>
      <ul class="list">
        {counts.map(([name, count]) => (
          <li key={name} class={serviceClass(name)}>
            <button
              type="button"
              class="link"
              onClick={() => change({ q: writeConditions([isService(name)]) })}
            >
              <span class="dot" /> {name || 'no service name'}
            </button>
            <b>{count}</b>
          </li>
        ))}
      </ul>
    </div>
  )
}

/** Shown while the filter names one service. */
export function Calls(): VNode | null {
  const open = useSignal(false)
  const named = /resource\.service\.name\s*=\s*("(?:\\.|[^"\\])*")/.exec(route.value.params['q'] ?? '')?.[1]
  if (!named) return null
  const service = named.slice(1, -1).replace(/\\(.)/g, '$1')
  return (
    <section class="card">
      <header class="card-head">
        <h2>{service}</h2>
        <button type="button" aria-expanded={open.value} onClick={() => (open.value = !open.value)}>
          Calls
        </button>
      </header>
      {open.value && (
        <div class="cards two">
          <Neighbours service={service} direction="calls" />
          <Neighbours service={service} direction="callers" />
        </div>
      )}
    </section>
  )
}
