import type { VNode } from 'preact'
import { byClause, groupKey, instantQuery, type Value } from '../api/metrics'
import { search } from '../api/search'
import { ago, timestamp } from '../format'
import { Failure, serviceClass } from '../parts/common'
import { Icon } from '../parts/icon'
import { useLoad } from '../parts/load'
import { addCondition, metricsQuery, spansQuery } from '../query'
import { link } from '../route'
import { mainSpan, traceLink } from '../search/links'
import { serviceLink, serviceName } from '../service/link'
import { about, equals, isService, scope } from './scope'
import type { Survey } from './survey'

const TRACES = 8
const OPERATIONS = 6
const BY = ['resource.service.name', 'name']

/** Which operations fail, and the newest failed traces. A trace opens where its failure begins. */
export function Errors({ survey }: { survey: Survey }): VNode {
  const { range, key, spans } = survey
  const failed = spansQuery(spans, 'status = error')
  const traces = useLoad(key, (signal) =>
    search(failed, range, { limit: TRACES }, signal).then((page) => page.traces),
  )
  const operations = useLoad(key, (signal) =>
    instantQuery(metricsQuery(failed, '', `count_over_time()${byClause(BY)}`), range, signal),
  )
  const { q, from, to } = scope.value.links
  // Callers pass a failure on, and would lead the list. The newest traces tell where failures begin, without a further query.
  const origins = new Set(traces.data?.map(mainSpan).map((span) => `${span?.service}\0${span?.name}`))
  const isOrigin = ({ labels }: Value): number => Number(origins.has(groupKey(labels, BY)))
  const top = (operations.data ?? [])
    .toSorted((a, b) => isOrigin(b) - isOrigin(a) || b.value - a.value)
    .slice(0, OPERATIONS)
  const error = traces.error ?? operations.error
  return (
    <section class="card">
      <header class="card-head">
        <h2>Errors</h2>
        <a href={link('errors', { q, from, to })}>Group by message</a>
        <a href={link('search', { q: failed, from, to })}>All failed traces</a>
      </header>
      {error !== undefined && !traces.loading && (
        <Failure
          error={error}
          retry={() => {
            traces.retry()
            operations.retry()
          }}
        />
      )}
      {traces.data?.length === 0 && (
        <p class="muted card-empty">
          <Icon name="check" /> Nothing failed in this time
        </p>
      )}
      <ul class="list" aria-label="Newest failed traces">
        {traces.data?.map((trace) => {
          const main = mainSpan(trace)
          return (
            <li key={trace.id} class={serviceClass(main?.service ?? '')}>
              <a href={traceLink(trace)}>
                <Icon name="alert" /> <span class="dot" /> {main?.name || 'unnamed'}
              </a>{' '}
              <span class="muted">
                {main?.service} in {trace.rootName || 'a trace without root'}
              </span>
              <time class="muted" title={timestamp(trace.startMs)}>
                {ago(trace.startMs)}
              </time>
            </li>
          )
        })}
      </ul>
      {top.length > 0 && (
        <>
          <h3>Failing operations</h3>
          <ul class="list" aria-label="Failing operations">
            {top.map(({ labels, value }) => {
              const [service, name] = [labels['resource.service.name'] ?? '', labels['name'] ?? '']
              return (
                <li key={`${service}\0${name}`} class={serviceClass(service)}>
                  <a
                    href={link('search', {
                      q: [isService(service), equals('name', name)].reduce(addCondition, failed),
                      from,
                      to,
                    })}
                  >
                    <span class="dot" /> {name || 'unnamed'}
                  </a>{' '}
                  <a class="muted" href={serviceLink(service)}>
                    {serviceName(service)}
                  </a>
                  <b>
                    {about()}
                    {Math.round(value).toLocaleString('en')}
                  </b>
                </li>
              )
            })}
          </ul>
        </>
      )}
    </section>
  )
}
