import type { VNode } from 'preact'
import { sum } from '../api/metrics'
import { number } from '../format'
import { GroupTable, type Row } from '../groups/table'
import type { MapNode } from '../map/graph'
import { amongServices, SERVICE } from '../map/labels'
import type { ServiceMap } from '../map/load'
import { scope } from '../overview/scope'
import { Failure } from '../parts/common'
import { useLoad } from '../parts/load'
import { inMatchingTraces, spansQuery } from '../query'
import { link } from '../route'
import { isBookkeeping, isConnectionWait } from '../semconv/waits'
import { anyOf } from '../traceql'
import { loadEndpoints } from './endpoints'
import { loadStatements, probeRange } from './load'

const ENDPOINTS = 3

/** The spans that are no statements. */
const OTHERS = [
  {
    title: 'Connection waits',
    what: 'Waiting for a pool, or opening a connection',
    hasName: isConnectionWait,
  },
  { title: 'Bookkeeping', what: 'Work of the driver, such as reading rows', hasName: isBookkeeping },
]

const otherOf = ({ labels }: Row): (typeof OTHERS)[number] | undefined =>
  OTHERS.find(({ hasName }) => hasName(labels['name'] ?? ''))

/** The statements that a database gets, the costliest first. */
export function Statements({ map, database }: { map: ServiceMap; database: MapNode }): VNode {
  const { spans, links } = scope.value
  const { key, graph, range, activity } = map
  const calls = inMatchingTraces(spans, anyOf([...database.conditions]))
  const loaded = useLoad(key, async (signal) => {
    const callers = graph.edgesOf(database).map(({ from }) => from.name)
    const narrowed = spansQuery(calls, amongServices(SERVICE, callers))
    return {
      key,
      ...(await loadStatements(narrowed, probeRange(activity.time, database.stats.count), range, signal)),
    }
  })
  const endpoints = useLoad(loaded.data?.key ?? null, (signal) =>
    loadEndpoints({ query: spans, calls, parts: loaded.data?.parts ?? [] }, range, signal),
  )
  const rows = (loaded.data?.groups ?? []).map((group): Row => {
    const own = endpoints.data?.get(group.key)
    return {
      ...group,
      ...(own && { perRequest: sum(own.map((one) => one.calls)) / sum(own.map((one) => one.requests)) }),
    }
  })
  const endpointsOf = (row: Row, most: number): string => {
    const all = endpoints.data?.get(row.key) ?? []
    const named = all.slice(0, most).map((one) => `${one.name} ×${number(one.calls / one.requests)}`)
    return named.join(', ') + (all.length > most ? ` and ${all.length - most} more` : '')
  }
  const cell = (row: Row): VNode => (
    <>
      <a class="code" href={link('search', { ...links, q: spansQuery(calls, row.key) })}>
        {row.name}
      </a>
      <p class="muted">{endpointsOf(row, ENDPOINTS)}</p>
    </>
  )
  return (
    <>
      <GroupTable
        title="Statements"
        note="? stands for a literal. Calls per request are averages over the endpoints that make them"
        heading="Statement and endpoints"
        cutNote="Statements without percentiles count only their most frequent texts: narrow the filter or the time range."
        loaded={loaded}
        rows={rows.filter((row) => !otherOf(row))}
        fields={[
          ['statement', ({ name }) => name],
          ['endpoints', (row) => endpointsOf(row, Infinity)],
        ]}
        cell={cell}
      />
      {OTHERS.filter((other) => rows.some((row) => otherOf(row) === other)).map((other) => (
        <GroupTable
          key={other.title}
          title={other.title}
          note={`${other.what}. They count as calls only if they fail`}
          heading="Span and endpoints"
          loaded={loaded}
          rows={rows.filter((row) => otherOf(row) === other)}
          fields={[
            ['span', ({ name }) => name],
            ['endpoints', (row) => endpointsOf(row, Infinity)],
          ]}
          cell={cell}
        />
      ))}
      {endpoints.error !== undefined && !endpoints.loading && (
        <Failure error={endpoints.error} retry={endpoints.retry} />
      )}
    </>
  )
}
