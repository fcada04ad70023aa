import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { errorRatio, loadCounts, loadQuantiles, type Counted } from '../api/figures'
import { aligned } from '../api/metrics'
import { clock, duration, number, percent } from '../format'
import { Failure, serviceClass } from '../parts/common'
import { Wrapped } from '../parts/elided'
import type { Loaded } from '../parts/load'
import { ShowMore, SortHead, type Column } from '../parts/table'
import { addCondition, isUnsampled, unweighted, type Condition } from '../query'
import { lengthOf } from '../range'
import { link, route } from '../route'
import { serviceLink, serviceName } from '../service/link'
import { timeOf } from './activity'
import { SERVICE } from './groups'
import type { Marks } from './marks'
import { SilentBadge } from './notices'
import { lately, type Recent } from './recent'
import { RecentFigure } from './recent-figure'
import { about, equals, filterBy, isService, scope } from './scope'
import type { Survey } from './survey'

interface Endpoint {
  key: string
  service: string
  name: string
  kinds: string[]
  rate: number
  count: number
  errors: number
  /** 95th percentile, nanoseconds; null where there was too little. */
  now: number
  before: number | null
  change: number
  /** It had requests in the time before. */
  isKnown: boolean
  isNew: boolean
}

/** Fewer stored spans than this say little about a percentile. */
const ENOUGH = 10
const SHOWN = 12
const BY = [SERVICE, 'name']

const byKey = (groups: Counted[] = []): Map<string, number> =>
  new Map(groups.map(({ key, count }) => [key, count]))

function byService(counts: Map<string, number>): Map<string, number> {
  const totals = new Map<string, number>()
  for (const [key, count] of counts) {
    const [service = ''] = key.split('\0')
    totals.set(service, (totals.get(service) ?? 0) + count)
  }
  return totals
}

export async function loadEndpoints(
  { requests, named, weighted, range, activity }: Survey,
  signal: AbortSignal,
): Promise<Endpoint[]> {
  const earlier = aligned({ start: range.start - Math.max(60, lengthOf(range)), end: range.start })
  // Spans before sampling do not reach back that far, and data that begin within the range have no time before.
  const hasEarlier = !isUnsampled(requests) && activity.time.start === activity.whole.start
  const stored = weighted ? unweighted(requests) : requests
  const [groups, now, storedNow, storedBefore] = await Promise.all([
    named ?? loadCounts(requests, BY, range, signal),
    loadQuantiles(requests, [0.95], BY, range, signal),
    weighted ? loadCounts(stored, BY, range, signal).then(byKey) : undefined,
    hasEarlier ? loadCounts(stored, BY, earlier, signal).then(byKey) : byKey(),
  ])
  const before = storedBefore.size > 0 && (await loadQuantiles(requests, [0.95], BY, earlier, signal))
  const [totals, earlierTotals] = [byService(storedNow ?? byKey(groups)), byService(storedBefore)]
  return groups.map((group) => {
    const { key, labels, count } = group
    const service = labels[SERVICE] ?? ''
    const old = before && (storedBefore.get(key) ?? 0) >= ENOUGH ? before(key, 0.95) * 1e9 : null
    const nanos = now(key, 0.95) * 1e9
    const [isKnown, spans] = [storedBefore.has(key), storedNow?.get(key) ?? count]
    const expectedBefore = (spans * (earlierTotals.get(service) ?? 0)) / (totals.get(service) ?? 1)
    return {
      key,
      isKnown,
      // What is new under a filter may only be an endpoint's errors.
      isNew: !isKnown && Math.min(spans, expectedBefore) >= ENOUGH && !scope.peek().typed,
      service,
      name: labels['name'] ?? '',
      kinds: [...group.kinds],
      rate: count / lengthOf(timeOf(activity, service)),
      count,
      errors: errorRatio(group),
      now: nanos,
      before: old,
      change: old === null || spans < ENOUGH ? 0 : nanos - old,
    }
  })
}

/** A proxy's call may have the name of the request that it passes on, but has another kind. */
const conditionsOf = ({ service, name, kinds }: Endpoint): Condition[] => [
  ...(kinds.length === 1 ? [{ attribute: 'kind', operator: '=', value: kinds.join() }] : []),
  isService(service),
  equals('name', name),
]

const COLUMNS: Column<Endpoint>[] = [
  { key: 'name', title: 'Endpoint' },
  { key: 'rate', title: 'Per second' },
  { key: 'errors', title: 'Errors' },
  { key: 'now', title: 'p95', hint: 'The 95th percentile of the duration' },
  { key: 'change', title: 'Change', hint: 'Against the same length of time before' },
]

function Change({ endpoint }: { endpoint: Endpoint }): VNode {
  const { before, now, change } = endpoint
  if (before === null) return <span class="muted">no earlier data</span>
  const notable = Math.abs(change) > before * 0.2
  const factor = now / Math.max(before, 1)
  return (
    <span class={notable && change > 0 ? 'worse' : 'muted'} title={`Before: ${duration(before)}`}>
      {notable ? `${change > 0 ? '▲ +' : '▼ −'}${duration(Math.abs(change))}` : 'same'}
      {factor >= 2 && ` ×${number(factor)}`}
    </span>
  )
}

/** Which endpoint got worse: those whose slow requests have grown most come first. */
export function Endpoints(props: {
  survey: Survey
  loaded: Loaded<Endpoint[]>
  marks: Marks | undefined
  recent: Recent | undefined
}): VNode {
  const { survey, loaded, marks } = props
  const sort = useSignal<{ key: keyof Endpoint; down: boolean }>({ key: 'change', down: true })
  const limit = useSignal(SHOWN)
  const marked = (loaded.data ?? []).map((one) => {
    const began = one.isKnown ? undefined : marks?.began.get(one.key)
    const last = lately(props.recent, one.key, one.rate, one.errors)
    // All the time of a new endpoint is growth.
    return {
      ...one,
      began,
      last,
      ...((one.isNew || began !== undefined) && { isNew: true, change: one.now }),
    }
  })
  const column = sort.value.key
  const list = marked.sort((a, b) => {
    const order =
      column === 'name'
        ? a.name.localeCompare(b.name)
        : Number(a[column]) - Number(b[column]) || a.now - b.now
    return sort.value.down ? -order : order
  })
  // Rates such as 0.00028 per second are hard to read.
  const sparse = list.every(({ rate }) => rate < 0.01)
  const hasEarlier = list.some(({ before }) => before !== null)
  const columns = (sparse ? COLUMNS.with(1, { key: 'count', title: 'Count' }) : COLUMNS).slice(
    0,
    hasEarlier ? undefined : -1,
  )
  const { from, to } = route.value.params
  const only = (endpoint: Endpoint) => ({
    q: conditionsOf(endpoint).reduce(addCondition, survey.spans),
    from,
    to,
  })
  return (
    <section class="card">
      <h2>{survey.all ? 'Operations' : 'Endpoints'}</h2>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      {loaded.data && list.length === 0 && <p class="muted card-empty">None in this time</p>}
      {list.length > 0 && (
        <div
          class={`scroll ${loaded.loading ? 'stale' : ''}`}
          tabIndex={0}
          role="region"
          aria-label="Endpoints"
        >
          <table class="endpoints stacked">
            <thead>
              <tr>
                {columns.map((c) => (
                  <SortHead key={c.key} column={c} sort={sort} />
                ))}
                <th>
                  <span class="hidden">Traces</span>
                </th>
              </tr>
            </thead>
            <tbody>
              {list.slice(0, limit.value).map((endpoint) => (
                <tr key={endpoint.key}>
                  <td class={`endpoint ${serviceClass(endpoint.service)}`}>
                    <span class="dot" />{' '}
                    <button
                      type="button"
                      class="link"
                      title="Only this endpoint"
                      onClick={() => filterBy(isService(endpoint.service), equals('name', endpoint.name))}
                    >
                      <Wrapped text={endpoint.name || 'unnamed'} />
                    </button>{' '}
                    {route.value.view !== 'service' && (
                      <a class="muted" href={serviceLink(endpoint.service)}>
                        {serviceName(endpoint.service)}
                      </a>
                    )}{' '}
                    {endpoint.isNew && (
                      <span class="badge">
                        new{endpoint.began && ` since ${clock(endpoint.began * 1000)}`}
                      </span>
                    )}
                    <SilentBadge marks={marks} service={endpoint.service} name={endpoint.name} />
                  </td>
                  <td class="number">
                    {about()}
                    {sparse ? Math.round(endpoint.count) : number(endpoint.rate)}
                    {!sparse && <RecentFigure lately={endpoint.last} of="rate" />}
                  </td>
                  <td class={`number ${endpoint.errors > 0 ? 'error-text' : 'muted'}`}>
                    {percent(endpoint.errors)}
                    <RecentFigure lately={endpoint.last} of="errors" />
                  </td>
                  <td class="number">{duration(endpoint.now)}</td>
                  {hasEarlier && (
                    <td class="number">
                      <Change endpoint={endpoint} />
                    </td>
                  )}
                  <td class="endpoint-links">
                    <a href={link('search', { ...only(endpoint), order: 'slowest' })}>slow traces</a>{' '}
                    <a href={link('causes', only(endpoint))} title="Why is it slow?">
                      causes
                    </a>
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      <ShowMore limit={limit} rows={list.length} />
    </section>
  )
}
