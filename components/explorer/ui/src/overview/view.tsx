import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { instantQuery, rangeQuery, storedSpans, sum } from '../api/metrics'
import { withTypedError } from '../api/search'
import { FilterBar } from '../filter/bar'
import { QueryFailure } from '../filter/query-failure'
import { count, duration, number } from '../format'
import { Toggle } from '../parts/common'
import { useLoad } from '../parts/load'
import { metricsQuery, splitQuery } from '../query'
import { rangeText } from '../range'
import { change, link, route } from '../route'
import { MetricsChart } from '../search/metrics-chart'
import { cutoffSeconds, server } from '../server'
import { Charts } from './charts'
import { deploys } from './deploys'
import { Durations } from './durations'
import { Endpoints } from './endpoints'
import { Errors } from './errors'
import { GroupBy } from './group-by'
import { MetricsLimit } from './metrics-limit'
import { Newest } from './newest'
import { about, hasRequests, scope } from './scope'
import { Welcome } from './welcome'

/** With fewer spans than this the traces themselves say more than the charts, and come first. */
const FEW_SPANS = 100

function Nothing(): VNode {
  const cutoff = cutoffSeconds()
  return (
    <section class="empty">
      <h1>No spans match</h1>
      <p>
        Looked from {rangeText(scope.value.range)}.
        {cutoff > 0 && ` Spans of the last ${duration(cutoff * 1e9)} do not count yet.`}
      </p>
      <p class="row-of-buttons">
        <button type="button" class="primary" onClick={() => change({ from: '24h', to: undefined })}>
          Look at 24 hours
        </button>
        <button type="button" onClick={() => change({ q: undefined })}>
          Drop the filters
        </button>
      </p>
    </section>
  )
}

/** Spans that clients believe to be stored, and that are not. */
function Discarded(): VNode | null {
  const reasons = server.value?.discarded_spans.filter(({ spans }) => spans > 0) ?? []
  if (reasons.length === 0) return null
  return (
    <p class="notice">
      Discarded since the server started:{' '}
      {reasons.map(({ reason, spans }) => `${count(spans, 'span')} (${reason})`).join(', ')}.{' '}
      <a href={link('operations')}>Operations</a>
    </p>
  )
}

/** The first page: is it working, what is slow, what do the slow ones share. */
export function OverviewView(): VNode {
  const { typed, spans, range, key, all, weighted } = scope.value
  const total = useLoad(key, async (signal) => {
    const query = metricsQuery(spans, '', 'count_over_time() by(resource.service.name, kind)')
    const requests = Promise.all([
      instantQuery(query, range, signal),
      weighted ? storedSpans(spans, range, signal) : undefined,
    ])
    const [groups, stored] = await withTypedError(typed, range, signal, requests)
    const active = groups.filter(({ value }) => value > 0)
    hasRequests.value = active.some(({ labels }) => labels['kind'] === 'server')
    // Counts are fractional when spans have sampling weights.
    const estimate = Math.round(sum(active.map(({ value }) => value)))
    return {
      services: new Set(active.map(({ labels }) => labels['resource.service.name'])).size,
      spans: estimate,
      stored: stored ?? estimate,
    }
  })
  const versions = useLoad(key, async (signal) =>
    deploys(
      await rangeQuery(
        metricsQuery(spans, '', 'rate() by(resource.service.name, resource.service.version)'),
        range,
        signal,
      ),
    ),
  )
  useEffect(() => {
    document.title = 'Overview · Vivace'
  }, [])
  const found = versions.data ?? []
  const marks = found.map((deploy) => deploy.at)
  const rate = (total.data?.spans ?? 0) / (range.end - range.start)
  const { from, to } = route.value.params
  const few = (total.data?.stored ?? 0) < FEW_SPANS
  return (
    <div class="page">
      <h1 class="hidden">Overview</h1>
      <FilterBar />
      {total.error !== undefined && !total.loading && (
        <QueryFailure error={total.error} retry={total.retry} />
      )}
      {total.error === undefined && total.data?.stored === 0 && (typed ? <Nothing /> : <Welcome />)}
      {total.error === undefined && total.data && total.data.stored > 0 && (
        <>
          <div class="state">
            <p role="status">
              <b>
                {about()}
                {count(total.data.spans, 'span')}
              </b>
              {weighted && ` (${total.data.stored.toLocaleString('en')} stored)`} from{' '}
              {count(total.data.services, 'service')}
              {rate >= 0.1 && `, ${about()}${number(rate)} spans per second`}
            </p>
            {hasRequests.value && (
              <Toggle
                on={all}
                onChange={(on) => change({ spans: on ? 'all' : undefined })}
                title="Durations and endpoints are those of spans of kind server, unless all spans count"
              >
                Count all spans
              </Toggle>
            )}
            <a
              class="button"
              href={link('causes', { q: typed, from, to })}
              title="Ranks the services that explain a change against the time before"
            >
              Why is it slow?
            </a>
            <GroupBy />
          </div>
          <MetricsLimit />
          <Discarded />
          {splitQuery(typed).metrics && <MetricsChart query={typed} />}
          {few && <Newest />}
          <Charts marks={marks} />
          <Durations deploys={found} />
          <div class="cards two">
            <Endpoints />
            <Errors />
          </div>
          {!few && <Newest />}
        </>
      )}
    </div>
  )
}
