import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { sum } from '../api/metrics'
import { NoSingleSpan } from '../filter/anywhere'
import { FilterBar } from '../filter/bar'
import { QueryFailure } from '../filter/query-failure'
import { count, duration, number, percent } from '../format'
import { Toggle } from '../parts/common'
import { Latest } from '../parts/latest'
import { lazyView } from '../parts/lazy'
import { useLoad } from '../parts/load'
import { splitQuery } from '../query'
import { lengthOf, rangeText } from '../range'
import { change, link } from '../route'
import { cutoffSeconds } from '../server'
import { ServiceLink } from '../service/link'
import { timeOf } from './activity'
import { Charts } from './charts'
import { deploys } from './deploys'
import { Durations } from './durations'
import { Endpoints, loadEndpoints } from './endpoints'
import { Errors } from './errors'
import { FigureTable } from './figure-table'
import { GroupBy } from './group-by'
import { grouping, SERVICE } from './groups'
import type { Marks } from './marks'
import { MetricsLimit } from './metrics-limit'
import { Newest } from './newest'
import { DataTime, Discarded, Silences, SilentBadge, Unnamed } from './notices'
import { loadRecent, type Recent } from './recent'
import { about, scope } from './scope'
import { loadSurvey, type Survey } from './survey'
import { Welcome } from './welcome'

const Groups = lazyView(async () => (await import('../groups/by-attribute')).Groups, 'card card-empty')
const Queues = lazyView(async () => (await import('./queues')).Queues, 'hidden')
const MetricsChart = lazyView(
  async () => (await import('../search/metrics-chart')).MetricsChart,
  'card card-empty',
)

/** With fewer spans than this the traces themselves say more than the charts, and come first. */
const FEW_SPANS = 100

function Nothing(): VNode {
  const cutoff = cutoffSeconds()
  return (
    <section class="empty">
      <h1>{scope.value.typed ? 'No spans match' : 'This service has no spans in this time'}</h1>
      <p>
        Looked from {rangeText(scope.value.range)}.
        {cutoff > 0 && ` Spans of the last ${duration(cutoff * 1e9)} do not count yet.`}
      </p>
      <NoSingleSpan />
      <p class="row-of-buttons">
        <button type="button" class="primary" onClick={() => change({ from: '24h', to: undefined })}>
          Look at 24 hours
        </button>
        {scope.value.typed && (
          <button type="button" onClick={() => change({ q: undefined })}>
            Drop the filters
          </button>
        )}
      </p>
    </section>
  )
}

function Totals({ survey, isEntry }: { survey: Survey; isEntry: boolean }): VNode {
  const { services, all, weighted, spanCount, storedSpans, activity } = survey
  const total = sum(services.map((service) => service.count))
  const errors = sum(services.map((service) => service.errors))
  const rate = total / lengthOf(activity.time)
  const stored = weighted && ` (${storedSpans.toLocaleString('en')} stored)`
  const { query, typed } = scope.value
  return (
    <p role="status">
      <b>
        {about()}
        {count(Math.round(total), all ? 'span' : 'request')}
      </b>
      {all && stored}
      {isEntry && ' entered the system'}
      {!isEntry && query === typed && ` ${all ? 'from' : 'to'} ${count(services.length, 'service')}`}
      {rate >= 0.01 && `, ${about()}${number(rate)} per second`}
      {errors > 0 && `, ${percent(errors / total)} failed`}
      {!all && (
        <span class="muted">
          {' '}
          · {about()}
          {count(spanCount, 'span')}
          {stored}
        </span>
      )}
    </p>
  )
}

interface Parts {
  /** Stands beside the heat map. */
  table: (survey: Survey, marks: Marks | undefined, recent: Recent | undefined) => VNode
  /** Stands below the endpoints. */
  more?: (survey: Survey) => VNode
}

function Cards({ survey, table, more }: Parts & { survey: Survey }): VNode {
  const { query, links, all, entry } = scope.value
  const { byRoot = survey, byEndpoint = survey } = survey.entry ?? {}
  const found = deploys(survey.activity.versions)
  const by = grouping()
  const grouped = by.includes('name') ? byEndpoint : byRoot
  const few = survey.storedSpans < FEW_SPANS
  const endpoints = useLoad(survey.key, (signal) => loadEndpoints(byEndpoint, signal))
  // The tables do without the last minutes if their query fails.
  const last = useLoad(survey.key, (signal) =>
    Promise.all([...new Set([survey, byEndpoint])].map((one) => loadRecent(one, signal))),
  )
  const recent = (last.error === undefined && last.data) || []
  // What begins or ends under a filter may only be errors, or a version. The page does without marks if they fail.
  const canMark = !scope.value.typed && endpoints.data !== undefined
  const marking = useLoad(canMark && !endpoints.loading ? survey.key : null, async (signal) =>
    (await import('./marks')).loadMarks(
      survey,
      query !== '',
      (survey.named ?? endpoints.data)?.length ?? 0,
      signal,
    ),
  )
  const marks = canMark && marking.error === undefined ? marking.data : undefined
  return (
    <>
      <div class="state">
        <Totals survey={byRoot} isEntry={byRoot !== survey} />
        <a
          class="button"
          href={link('causes', links)}
          title="Ranks the services that explain a change against the time before"
        >
          Why is it slow?
        </a>
        <div class="group-by">
          <GroupBy />
          {(survey.hasRequests || entry) && (
            <Toggle
              on={entry}
              onChange={(on) => change({ spans: on ? 'entry' : undefined })}
              title="Counts each trace once, by its endpoint. Otherwise a request counts in each service that it passes"
            >
              Entry requests
            </Toggle>
          )}
          {survey.hasRequests && (
            <Toggle
              on={all}
              onChange={(on) => change({ spans: on ? 'all' : undefined })}
              title="Otherwise they are those of requests: server, consumer and root spans"
            >
              Rates and durations of all spans
            </Toggle>
          )}
        </div>
      </div>
      <DataTime activity={survey.activity} rates charts />
      {entry && !survey.entry && (
        <p class="notice">No trace here has a root span that is a request, so each service counts its own.</p>
      )}
      <MetricsLimit />
      <Discarded />
      <Silences marks={marks} />
      <Unnamed services={survey.services.map(({ key }) => key)} />
      {splitQuery(query).metrics && <MetricsChart query={query} />}
      {few && <Newest survey={survey} />}
      <Charts survey={grouped} marks={found.map((deploy) => deploy.at)} />
      {by.length > 0 && <Groups key={by.join()} survey={grouped} by={by} />}
      <div class="cards beside-heat">
        {table(survey, marks, recent[0])}
        <Durations survey={byRoot} deploys={found} />
      </div>
      <div class="cards two">
        <div class="cards">
          <Endpoints survey={byEndpoint} loaded={endpoints} marks={marks} recent={recent.at(-1)} />
          {(survey.kinds.has('consumer') || survey.kinds.has('producer')) && <Queues survey={survey} />}
          {more?.(survey)}
        </div>
        <div class="cards">
          <Errors survey={survey} />
          {!few && <Newest survey={survey} />}
        </div>
      </div>
    </>
  )
}

/** The requests that the filter lets through: are they answered, which are slow, and what do those share. */
export function Dashboard(parts: Parts): VNode {
  const { key, query, all, entry, fit } = scope.value
  const loaded = useLoad(`${key} ${all} ${entry} ${fit}`, (signal) => loadSurvey(scope.value, signal))
  const isEmpty = loaded.data?.storedSpans === 0
  return (
    <>
      <FilterBar />
      {loaded.error !== undefined && !loaded.loading && (
        <QueryFailure error={loaded.error} retry={loaded.retry} />
      )}
      {isEmpty && loaded.error === undefined && (query ? <Nothing /> : <Welcome />)}
      {!isEmpty && <Latest loaded={loaded}>{(survey) => <Cards survey={survey} {...parts} />}</Latest>}
    </>
  )
}

const services = (survey: Survey, marks: Marks | undefined, recent: Recent | undefined): VNode => (
  <FigureTable
    title="Service"
    survey={survey}
    by={SERVICE}
    groups={survey.services}
    recent={recent}
    timeOf={(service) => timeOf(survey.activity, service)}
    name={({ key }) => (
      <>
        <ServiceLink service={key} /> <SilentBadge marks={marks} service={key} />
      </>
    )}
  />
)

/** The first page. */
export function OverviewView(): VNode {
  useEffect(() => {
    document.title = 'Overview · Vivace'
  }, [])
  return (
    <div class="page">
      <h1 class="hidden">Overview</h1>
      <Dashboard table={services} />
    </div>
  )
}
