import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { errorRatio } from '../api/figures'
import { seconds } from '../format'
import { scope } from '../overview/scope'
import { ShowMore, SortHead, type Column } from '../parts/table'
import { inMatchingTraces, spansQuery } from '../query'
import { link, route } from '../route'
import { ServiceLink } from '../service/link'
import { allOf, anyOf, fitting } from '../traceql'
import { byImportance, type Edge, type MapNode } from './graph'
import type { QueueTimes } from './queues'
import { fieldOf } from './reader'
import { hasFaults } from './stats'
import {
  edgeP95Text,
  errorText,
  estimateMark,
  failureText,
  focusLink,
  nodeName,
  nodeType,
  rateText,
} from './text'

interface Row {
  edge: Edge
  from: string
  to: string
  rate: number
  errors: number
  p95: number
  queued: number
}

const COLUMNS: Column<Row>[] = [
  { key: 'from', title: 'From' },
  { key: 'to', title: 'To' },
  { key: 'rate', title: 'Rate' },
  { key: 'errors', title: 'Errors' },
  { key: 'p95', title: 'p95', hint: 'The 95th percentile of the duration' },
]
const ROWS = 25

function tracesLink(edge: Edge, failed: boolean): string {
  const { from, to } = route.value.params
  const conditions = [...edge.conditions].map(([spans, side]) =>
    allOf(spans, failed ? `${fieldOf(side, 'status')} = error` : ''),
  )
  return link('search', {
    q: inMatchingTraces(spansQuery(scope.value.typed), anyOf(fitting(conditions, (condition) => condition))),
    from,
    to,
  })
}

const NodeCell = ({ node }: { node: MapNode }): VNode => (
  <td class="map-end">
    {node.kind === 'service' ? (
      <ServiceLink service={node.name} />
    ) : (
      <>
        <a href={focusLink(node)}>{nodeName(node)}</a> <span class="muted">{nodeType(node)}</span>
      </>
    )}
  </td>
)

/** Every edge, also those that the diagram has no room for. `ends` are those that get a column. */
export function EdgeTable(props: {
  title: string
  edges: Edge[]
  ends: ('from' | 'to')[]
  queued?: QueueTimes
}): VNode {
  const { title, edges, ends } = props
  const sort = useSignal<{ key: keyof Row; down: boolean }>({ key: 'errors', down: true })
  const limit = useSignal(ROWS)
  const { key, down } = sort.value
  const rows = edges
    .toSorted(byImportance)
    .map((edge): Row => {
      const { from, to, stats } = edge
      return {
        edge,
        from: from.name,
        to: to.name,
        rate: stats.count / edge.seconds,
        errors: errorRatio(stats),
        p95: stats.p95,
        queued: props.queued?.get(edge) ?? 0,
      }
    })
    .sort((a, b) => {
      const order =
        key === 'from' || key === 'to' ? a[key].localeCompare(b[key]) : Number(a[key]) - Number(b[key])
      return down ? -order : order
    })
  const columns = COLUMNS.filter((column, i) => i > 1 || ends.some((end) => end === column.key))
  const hasQueue = rows.some(({ queued }) => queued > 0)
  if (hasQueue)
    columns.push({ key: 'queued', title: 'Queued', hint: 'The 95th percentile of the queue time' })
  if (rows.length === 0) {
    return (
      <section class="card">
        <h2>{title}</h2>
        <p class="muted card-empty">None that the traces show</p>
      </section>
    )
  }
  return (
    <section class="card">
      <h2>{title}</h2>
      <div class="scroll" tabIndex={0} role="region" aria-label={title}>
        <table class="map-table stacked">
          <thead>
            <tr>
              {columns.map((column) => (
                <SortHead
                  key={column.key}
                  column={column}
                  sort={sort}
                  text={['from', 'to'].includes(column.key)}
                />
              ))}
              <th>Traces</th>
            </tr>
          </thead>
          <tbody>
            {rows.slice(0, limit.value).map(({ edge, queued }) => (
              <tr key={edge.from.id + edge.to.id}>
                {ends.map((end) => (
                  <NodeCell key={end} node={edge[end]} />
                ))}
                <td class="number">
                  {estimateMark(edge)}
                  {rateText(edge)}
                </td>
                <td class={`number ${hasFaults(edge.stats) ? 'error-text' : 'muted'}`}>
                  {estimateMark(edge)}
                  {edge.stats.rejected > 0 ? failureText(edge.stats) : errorText(edge.stats)}
                </td>
                <td class="number">{edgeP95Text(edge)}</td>
                {hasQueue && <td class="number">{queued > 0 && seconds(queued)}</td>}
                <td class="map-traces">
                  <a href={tracesLink(edge, false)}>all</a>{' '}
                  {edge.stats.errors > 0 && <a href={tracesLink(edge, true)}>failed</a>}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <ShowMore limit={limit} rows={rows.length} />
    </section>
  )
}
