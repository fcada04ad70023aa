import type { VNode } from 'preact'
import { search } from '../api/search'
import { ago, count, duration, timestamp } from '../format'
import { Failure, serviceClass } from '../parts/common'
import { Icon } from '../parts/icon'
import { useLoad } from '../parts/load'
import { link } from '../route'
import { traceLink } from '../search/links'
import { scope } from './scope'
import type { Survey } from './survey'

const TRACES = 8

/** The newest traces that match the filter, whatever the kind of their spans. */
export function Newest({ survey }: { survey: Survey }): VNode {
  const { range, key, spans } = survey
  const loaded = useLoad(key, (signal) => search(spans, range, { limit: TRACES }, signal))
  return (
    <section class="card">
      <header class="card-head">
        <h2>Newest traces</h2>
        <a href={link('search', scope.value.links)}>All traces</a>
      </header>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      <ul class="list" aria-label="Newest traces">
        {loaded.data?.traces.map((trace) => {
          const service = trace.rootService || (trace.spans[0]?.service ?? '')
          return (
            <li key={trace.id} class={serviceClass(service)}>
              <span class="entry">
                <a href={traceLink(trace)}>
                  <span class="dot" /> {trace.rootName || trace.spans[0]?.name || trace.id}
                  {trace.errorCount > 0 && <Icon name="alert" label="failed" />}
                </a>{' '}
                <span class="muted">
                  {service && `${service}, `}
                  {count(trace.spanCount, 'span')},{' '}
                  {trace.duration < 1e6 ? 'under 1 ms' : duration(trace.duration)}
                </span>
              </span>
              <time class="muted" title={timestamp(trace.startMs)}>
                {ago(trace.startMs)}
              </time>
            </li>
          )
        })}
      </ul>
    </section>
  )
}
