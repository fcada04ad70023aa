import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { sum } from '../api/metrics'
import { withTypedError } from '../api/search'
import { Affected } from '../causes/affected'
import { AnywhereOffer } from '../filter/anywhere'
import { FilterBar } from '../filter/bar'
import { QueryFailure } from '../filter/query-failure'
import { clock, count, shortened, timestamp } from '../format'
import { fitted, loadActivity, type Activity } from '../overview/activity'
import { MetricsLimit } from '../overview/metrics-limit'
import { DataTime } from '../overview/notices'
import { about, scope } from '../overview/scope'
import { Failure } from '../parts/common'
import { Latest } from '../parts/latest'
import { useLoad } from '../parts/load'
import { useSeen } from '../parts/seen'
import type { Range } from '../range'
import { link, route } from '../route'
import { ServiceLink } from '../service/link'
import { ExampleLink } from './example'
import { groupQuery, peersQuery, type ErrorGroup } from './groups'
import { loadGroups, type ErrorGroups } from './load'
import { masked } from './template'
import { loadTrend, NAMED } from './trend'
import './errors.css'

const ROWS = 100
const BARS = 40
const SERVICES = 10

/** A result with the filter and range that it belongs to. */
interface Result extends ErrorGroups {
  query: string
  range: Range
  activity: Activity
}

function Sparkline({ counts }: { counts: number[] }): VNode {
  const size = Math.ceil(counts.length / BARS)
  // Bars are filled from the end, so that the newest one is never the short one.
  const bars = Array.from({ length: Math.floor(counts.length / size) }, (_, i) =>
    sum(counts.slice(Math.max(0, counts.length - (i + 1) * size), counts.length - i * size)),
  ).reverse()
  bars[0] = (bars[0] ?? 0) + sum(counts.slice(0, counts.length % size))
  const peak = Math.max(...bars, 1)
  const late = Math.round(sum(counts.slice(counts.length / 2)))
  const label = `${Math.round(sum(counts)) - late} in the first half of the range, ${late} in the second`
  return (
    <svg
      class="sparkline"
      viewBox={`0 0 ${bars.length} 24`}
      preserveAspectRatio="none"
      role="img"
      aria-label={label}
    >
      {bars.map((value, i) => {
        const height = value > 0 ? Math.max(2, (value / peak) * 24) : 0
        return <rect key={i} x={i} y={24 - height} width="0.8" height={height} />
      })}
    </svg>
  )
}

const firstOf = (texts: string[]): string =>
  [...texts.slice(0, NAMED), ...(texts.length > NAMED ? ['…'] : [])].join(', ')

function Message({ group, codes }: { group: ErrorGroup; codes: string[] }): VNode {
  const heading = [group.type, firstOf(codes)].filter(Boolean).join(' ')
  if (group.operation !== undefined) {
    return (
      <>
        {group.operation || 'unnamed'} {group.peer && `→ ${group.peer} `}
        {heading ? <b>{heading}</b> : <span class="muted">(no message)</span>}
      </>
    )
  }
  return (
    <>
      {heading && <b>{heading} </b>}
      {group.parts.map(({ text, pattern }, i) =>
        pattern ? (
          <span key={i} class="masked" title={`For example: ${text}`}>
            {masked({ text, pattern })}
          </span>
        ) : (
          text
        ),
      )}
    </>
  )
}

function Row({ group, result }: { group: ErrorGroup; result: Result }): VNode {
  const { query, range } = result
  const row = useRef<HTMLTableRowElement>(null)
  // Each trend costs a request.
  const isSeen = useSeen(row)
  const spans = groupQuery(query, group)
  const loaded = useLoad(isSeen ? JSON.stringify([spans, range]) : null, (signal) =>
    loadTrend(result, group, signal),
  )
  // A trend that is fitted to the data begins after the start of the range.
  const begin = loaded.data && range.start > result.activity.whole.start ? range.start : undefined
  const { counts, firstSeen = begin, lastSeen, codes = [], calls = [], peer = group.peer } = loaded.data ?? {}
  const { from, to } = route.value.params
  const open = useSignal(false)
  const services = useSignal(SERVICES)
  const peers = peersQuery(query, group)
  return (
    <>
      <tr ref={row}>
        <td class="error-message">
          <a href={link('search', { q: spans, from, to })} title="Show these traces">
            <Message group={{ ...group, peer }} codes={group.code ? [group.code] : codes} />
          </a>
          {group.status && <p title="The most frequent status message">{shortened(group.status)}</p>}
          {calls.length > 0 && <p title="The calls that fail with it">{firstOf(calls)}</p>}
          <div class="services muted">
            {group.services.slice(0, services.value).map((service) => (
              <ServiceLink key={service} service={service} />
            ))}
            {group.services.length > services.value && (
              <button type="button" class="link" onClick={() => (services.value = Infinity)}>
                and {group.services.length - SERVICES} more
              </button>
            )}
            {group.isEcho && <span>passes on the error of a span below it</span>}
          </div>
          {loaded.error !== undefined && !loaded.loading && (
            <Failure error={loaded.error} retry={loaded.retry} />
          )}
        </td>
        <td class="number" data-label="Count">
          {about()}
          {Math.round(group.count).toLocaleString('en')}
        </td>
        <td data-label="Trend">{counts && <Sparkline counts={counts} />}</td>
        <td data-label="First seen">
          {firstSeen !== undefined ? (
            <time title={timestamp(firstSeen * 1000)}>{clock(firstSeen * 1000)}</time>
          ) : (
            counts && <span class="muted">start of range</span>
          )}
        </td>
        <td data-label="Example">
          {lastSeen && <ExampleLink spans={spans} lastSeen={lastSeen} group={group} />}
        </td>
        <td>
          <button type="button" aria-expanded={open.value} onClick={() => (open.value = !open.value)}>
            Who is affected?
          </button>
        </td>
      </tr>
      {open.value && (
        <tr>
          <td class="error-affected" colSpan={6}>
            <Affected q={groupQuery(peers, group)} baselineQ={peers} listed={spans} range={range} />
          </td>
        </tr>
      )}
    </>
  )
}

function Groups({ result }: { result: Result }): VNode {
  const rows = useSignal(ROWS)
  const { groups, incomplete } = result
  return (
    <section class="card">
      <h2>
        {count(groups.length, 'error group')}{' '}
        <span class="muted">
          Failed spans by the type and message of their error. Those in which failures begin come first
        </span>
      </h2>
      <table class="error-groups" aria-label="Error groups">
        <thead>
          <tr>
            <th>Error</th>
            <th class="number">Count</th>
            <th>Trend</th>
            <th title="Within the time range">First seen</th>
            <th>Example</th>
            <th>Attributes</th>
          </tr>
        </thead>
        <tbody>
          {groups.slice(0, rows.value).map((group) => (
            <Row key={group.condition} group={group} result={result} />
          ))}
        </tbody>
      </table>
      {groups.length > rows.value && (
        <button type="button" class="quiet" onClick={() => (rows.value += ROWS)}>
          Show {Math.min(ROWS, groups.length - rows.value)} more
        </button>
      )}
      {incomplete && (
        <p class="muted small">
          There are too many kinds of messages to count all. Groups may be missing, and counts too low: narrow
          the filter or the time range.
        </p>
      )}
    </section>
  )
}

/** Failed spans, grouped by what went wrong. */
export function ErrorsView(): VNode {
  const { typed, spans, range, key, fit, weighted } = scope.value
  const loaded = useLoad<Result>(`${key} ${fit}`, async (signal) => {
    const both = Promise.all([
      loadGroups(spans, weighted, range, signal),
      loadActivity(spans, range, signal, true),
    ])
    const [groups, activity] = await withTypedError(typed, range, signal, both)
    return { ...groups, query: spans, range: (fit && fitted(activity)) || range, activity }
  })
  useEffect(() => {
    document.title = 'Errors · Vivace'
  }, [])
  return (
    <div class="page">
      <h1 class="hidden">Errors</h1>
      <FilterBar />
      <MetricsLimit />
      <AnywhereOffer
        pick={(own) => own.filter(({ attribute }) => /^(span)?\./.test(attribute))}
        reason="Only spans that have these attributes themselves count. Their errors may begin in other spans."
      />
      {loaded.error !== undefined && !loaded.loading && (
        <QueryFailure error={loaded.error} retry={loaded.retry} />
      )}
      {!loaded.data && loaded.loading && <p class="empty muted">Loading…</p>}
      <Latest loaded={loaded}>
        {(result) =>
          result.groups.length === 0 ? (
            <p class="empty">No failed spans match in this time range.</p>
          ) : (
            <>
              <DataTime activity={result.activity} charts />
              <Groups result={result} />
            </>
          )
        }
      </Latest>
    </div>
  )
}
