import type { VNode } from 'preact'
import { EXPORT_SECONDS } from '../api/search'
import { ago, count, duration, timestamp } from '../format'
import { Arriving } from '../parts/arriving'
import { Failure, serviceClass } from '../parts/common'
import { Icon } from '../parts/icon'
import { useLoad } from '../parts/load'
import { lengthOf, type Range } from '../range'
import { link } from '../route'
import { endpointOf, traceName } from '../search/columns'
import { traceLink } from '../search/links'
import { searchWithRoots } from '../search/roots'
import { scope } from './scope'
import type { Survey } from './survey'

const TRACES = 8

/** Spans a second from which the newest traces would all be fragments. */
const BUSY = 10

/** With steady traffic, the range without the seconds whose spans are still arriving. */
function settled({ range, activity, storedSpans }: Survey): Range {
  const seconds = lengthOf(activity.time)
  const end = Math.min(range.end, Math.floor(Date.now() / 1000) - EXPORT_SECONDS - 1)
  const isSteady = storedSpans >= BUSY * seconds && end - activity.time.start > 6 * EXPORT_SECONDS
  return isSteady ? { start: range.start, end } : range
}

/** The newest traces that match the filter, whatever the kind of their spans. */
export function Newest({ survey }: { survey: Survey }): VNode {
  const { key, spans } = survey
  const loaded = useLoad(key, (signal) => searchWithRoots(spans, settled(survey), { limit: TRACES }, signal))
  return (
    <section class="card">
      <header class="card-head">
        <h2>Newest traces</h2>
        <a href={link('search', scope.value.links)}>All traces</a>
      </header>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      <ul class="list" aria-label="Newest traces">
        {loaded.data?.traces.map((trace) => {
          const service = endpointOf(trace).service || (trace.spans[0]?.service ?? '')
          return (
            <li key={trace.id} class={serviceClass(service)}>
              <span class="entry">
                <a href={traceLink(trace)}>
                  <span class="dot" /> {traceName(trace)}
                  {trace.errorCount > 0 && <Icon name="alert" label="failed" />}
                </a>{' '}
                <span class="muted">
                  {service && `${service}, `}
                  {count(trace.spanCount, 'span')},{' '}
                  {trace.duration < 1e6 ? 'under 1 ms' : duration(trace.duration)}
                </span>{' '}
                <Arriving trace={trace} />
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
