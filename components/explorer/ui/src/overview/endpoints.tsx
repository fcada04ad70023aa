import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { byClause, instantQuantiles, instantQuery, type Value } from '../api/metrics'
import { duration, number } from '../format'
import { Failure, serviceClass } from '../parts/common'
import { useLoad } from '../parts/load'
import { SortHead, type Column } from '../parts/table'
import { addCondition, isUnsampled, metricsQuery, unweighted } from '../query'
import type { Range } from '../range'
import { link, route } from '../route'
import { about, equals, filterBy, isService, scope } from './scope'

interface Endpoint {
  service: string
  name: string
  rate: number
  count: number
  errors: number
  /** 95th percentile, nanoseconds; null where there was nothing. */
  now: number
  before: number | null
  change: number
}

/** Fewer stored spans than this say little about a percentile. */
const ENOUGH = 10
const SHOWN = 12
const BY = ['resource.service.name', 'name']

const keyOf = ({ labels }: Value): string => `${labels['resource.service.name']}\0${labels['name']}`
const byKey = (values: Value[]): Map<string, number> =>
  new Map(values.map((value) => [keyOf(value), value.value]))

async function load(
  query: string,
  weighted: boolean,
  range: Range,
  signal: AbortSignal,
): Promise<Endpoint[]> {
  const length = range.end - range.start
  const earlier = { start: range.start - length, end: range.start }
  // Spans before sampling do not reach back that far.
  const hasEarlier = !isUnsampled(query)
  const counting = `count_over_time()${byClause(BY)}`
  const counts = metricsQuery(query, '', counting)
  const stored = weighted ? unweighted(counts) : counts
  const [now, before, countNow, storedNow, storedBefore, errors] = await Promise.all([
    instantQuantiles(query, [0.95], BY, range, signal),
    hasEarlier ? instantQuantiles(query, [0.95], BY, earlier, signal).then(byKey) : byKey([]),
    instantQuery(counts, range, signal).then(byKey),
    weighted ? instantQuery(stored, range, signal).then(byKey) : undefined,
    hasEarlier ? instantQuery(stored, earlier, signal).then(byKey) : byKey([]),
    instantQuery(metricsQuery(query, 'status = error', counting), range, signal).then(byKey),
  ])
  return now.map((value) => {
    const key = keyOf(value)
    const spans = countNow.get(key) ?? 0
    const old = (storedBefore.get(key) ?? 0) >= ENOUGH ? (before.get(key) ?? 0) * 1e9 : null
    const nanos = value.value * 1e9
    return {
      service: value.labels['resource.service.name'] ?? '',
      name: value.labels['name'] ?? '',
      rate: spans / length,
      count: spans,
      // Spans may arrive between the two queries.
      errors: spans > 0 ? Math.min(1, (errors.get(key) ?? 0) / spans) : 0,
      now: nanos,
      before: old,
      change: old === null || ((storedNow ?? countNow).get(key) ?? 0) < ENOUGH ? 0 : nanos - old,
    }
  })
}

const COLUMNS: Column<Endpoint>[] = [
  { key: 'name', title: 'Endpoint' },
  { key: 'rate', title: 'Per second' },
  { key: 'errors', title: 'Errors' },
  {
    key: 'now',
    title: 'p95',
    hint: 'The 95th percentile of the duration, estimated from histogram buckets',
  },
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
export function Endpoints(): VNode {
  const { range, key, requests, all, weighted } = scope.value
  const sort = useSignal<{ key: keyof Endpoint; down: boolean }>({ key: 'change', down: true })
  const every = useSignal(false)
  const loaded = useLoad(key + requests, (signal) => load(requests, weighted, range, signal))
  const column = sort.value.key
  const list = [...(loaded.data ?? [])].sort((a, b) => {
    const order =
      column === 'name'
        ? a.name.localeCompare(b.name)
        : Number(a[column]) - Number(b[column]) || a.now - b.now
    return sort.value.down ? -order : order
  })
  // Rates such as 0.00028 per second are hard to read.
  const sparse = list.every(({ rate }) => rate < 0.01)
  const columns = sparse ? COLUMNS.with(1, { key: 'count', title: 'Count' }) : COLUMNS
  const { from, to } = route.value.params
  const only = (endpoint: Endpoint) => ({
    q: [isService(endpoint.service), equals('name', endpoint.name)].reduce(addCondition, requests),
    from,
    to,
  })
  return (
    <section class="card">
      <h2>{all ? 'Operations' : 'Endpoints'}</h2>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      {loaded.data && list.length === 0 && <p class="muted card-empty">None in this time</p>}
      {list.length > 0 && (
        <div
          class={`scroll ${loaded.loading ? 'stale' : ''}`}
          tabIndex={0}
          role="region"
          aria-label="Endpoints"
        >
          <table>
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
              {(every.value ? list : list.slice(0, SHOWN)).map((endpoint) => (
                <tr key={`${endpoint.service}\0${endpoint.name}`}>
                  <td class={`endpoint ${serviceClass(endpoint.service)}`}>
                    <span class="dot" />{' '}
                    <button
                      type="button"
                      class="link"
                      title="Only this endpoint"
                      onClick={() => filterBy(isService(endpoint.service), equals('name', endpoint.name))}
                    >
                      {endpoint.name || 'unnamed'}
                    </button>{' '}
                    <span class="muted">{endpoint.service}</span>
                  </td>
                  <td class="number">
                    {about()}
                    {sparse ? Math.round(endpoint.count) : number(endpoint.rate)}
                  </td>
                  <td class={`number ${endpoint.errors > 0 ? 'error-text' : 'muted'}`}>
                    {number(endpoint.errors * 100)} %
                  </td>
                  <td class="number">{duration(endpoint.now)}</td>
                  <td class="number">
                    <Change endpoint={endpoint} />
                  </td>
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
      {list.length > SHOWN && (
        <button type="button" class="quiet" onClick={() => (every.value = !every.value)}>
          {every.value ? `First ${SHOWN}` : `All ${list.length}`}
        </button>
      )}
    </section>
  )
}
