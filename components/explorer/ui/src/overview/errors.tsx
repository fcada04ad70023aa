import type { VNode } from 'preact'
import { byClause, instantQuery } from '../api/metrics'
import { search } from '../api/search'
import { ago, timestamp } from '../format'
import { Arriving } from '../parts/arriving'
import { Failure, serviceClass } from '../parts/common'
import { Icon } from '../parts/icon'
import { useLoad } from '../parts/load'
import { addCondition, metricsQuery, spansQuery } from '../query'
import { link } from '../route'
import { endpointOf } from '../search/columns'
import { mainSpan, traceLink } from '../search/links'
import { addEndpoints } from '../search/roots'
import { WRITER_COLUMNS } from '../semconv/writers'
import { serviceLink, serviceName } from '../service/link'
import { OPERATION, PARENT, rankFailing } from './failing'
import { about, equals, isService, scope } from './scope'
import type { Survey } from './survey'

const TRACES = 5
const OPERATIONS = 6
/** Failed traces that tell where failures begin. Those of a filter lie further apart, so each costs more to read. */
const SAMPLE = { all: 50, filtered: 20 }
/** Of each trace. Frameworks fail several spans in each service. */
const FAILED_SPANS = 30

/** Which operations fail, and the newest failed traces. A trace opens where its failure begins. */
export function Errors({ survey }: { survey: Survey }): VNode {
  const { range, key, spans } = survey
  const failed = spansQuery(spans, 'status = error')
  const limit = scope.value.query ? SAMPLE.filtered : SAMPLE.all
  const traces = useLoad(key, async (signal) => {
    const columns = [PARENT, ...WRITER_COLUMNS]
    const page = await search(failed, range, { limit, spansPerSet: FAILED_SPANS, columns }, signal)
    // A fragment may lack the span in which its failure begins.
    const complete = page.traces.filter(({ isArriving }) => !isArriving)
    const chosen = complete.length >= TRACES ? complete : page.traces
    await addEndpoints(chosen.slice(0, TRACES), failed, signal)
    return chosen
  })
  const operations = useLoad(key, (signal) =>
    instantQuery(metricsQuery(failed, '', `count_over_time()${byClause(OPERATION)}`), range, signal),
  )
  const { q, from, to } = scope.value.links
  const sample = traces.data ?? []
  const top = rankFailing(operations.data ?? [], sample).slice(0, OPERATIONS)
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
        {sample.slice(0, TRACES).map((trace) => {
          const [main, { name }] = [mainSpan(trace), endpointOf(trace)]
          return (
            <li key={trace.id} class={serviceClass(main?.service ?? '')}>
              <span class="entry">
                <a href={traceLink(trace)}>
                  <Icon name="alert" /> <span class="dot" /> {main?.name || 'unnamed'}
                </a>{' '}
                <span class="muted">
                  {serviceName(main?.service ?? '')}
                  {name && name !== main?.name && ` in ${name}`}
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
      {top.length > 0 && (
        <>
          <h3>Failing operations</h3>
          <ul class="list" aria-label="Failing operations">
            {top.map(({ labels, value, isEcho }) => {
              const [service, name] = [labels['resource.service.name'] ?? '', labels['name'] ?? '']
              return (
                <li key={`${service}\0${name}`} class={serviceClass(service)}>
                  <span class="entry">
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
                    </a>{' '}
                    {isEcho && (
                      <span
                        class="muted"
                        title="In the newest failed traces, a span below this one has failed too"
                      >
                        · passed on
                      </span>
                    )}
                  </span>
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
