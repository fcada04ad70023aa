import type { VNode } from 'preact'
import {
  byClause,
  instantQuery,
  rangeQuantiles,
  rangeQuery,
  sum,
  type Chart,
  type Series,
} from '../api/metrics'
import { number, seconds } from '../format'
import { Failure, serviceColour } from '../parts/common'
import { LineChart, type Line } from '../parts/line-chart'
import { useLoad } from '../parts/load'
import { conditionText, metricsQuery, spansQuery } from '../query'
import type { Range } from '../range'
import { groupColours, groupConditions, groupName, grouping, SERVICE } from './groups'
import { filterBy, scope } from './scope'

const SHOWN = 6
/** Above this number of groups only the top ones are fetched over time. */
const MAX_GROUPS = 50
const P95 = 'quantile_over_time(duration, 0.95)'

interface Drawn {
  times: number[]
  lines: Line[]
  note?: string | undefined
}

/** The query, narrowed to the top groups if there are too many for a range query: a customer id can have thousands. */
async function limitGroups(
  query: string,
  metric: string,
  by: string[],
  range: Range,
  signal: AbortSignal,
): Promise<{ query: string; note?: string }> {
  if (by.join() === SERVICE) return { query }
  const ranking = metricsQuery(query, '', `${metric}${byClause(by)} | topk(${MAX_GROUPS + 1})`)
  const groups = await instantQuery(ranking, range, signal)
  if (groups.length <= MAX_GROUPS) return { query }
  const top = groups
    .sort((a, b) => b.value - a.value)
    .flatMap((group) => groupConditions(group, by)?.map(conditionText).join(' && ') ?? [])
    .slice(0, SHOWN)
  if (top.length === 0) return { query }
  return {
    query: spansQuery(query, `((${top.join(') || (')}))`),
    note: `Top ${top.length} of more than ${MAX_GROUPS} groups`,
  }
}

/** The largest series as lines, and those that are left. */
function topLines(chart: Chart, by: string[], size: (series: Series) => number): [Line[], Series[]] {
  const sorted = chart.series.filter((series) => size(series) > 0).sort((a, b) => size(b) - size(a))
  const shown = sorted.slice(0, sorted.length === SHOWN + 1 ? SHOWN + 1 : SHOWN)
  const names = shown.map(({ labels }) => groupName(labels, by))
  const colours = by.join() === SERVICE ? names.map(serviceColour) : groupColours(names, by)
  const lines = shown.map((series, i): Line => {
    const conditions = groupConditions(series, by)
    return {
      name: names[i] ?? '',
      colour: `service-${colours[i]}`,
      values: series.values,
      ...(conditions && { onPick: () => filterBy(...conditions) }),
    }
  })
  return [lines, sorted.slice(shown.length)]
}

async function loadRates(spans: string, by: string[], range: Range, signal: AbortSignal): Promise<Drawn> {
  const { query, note } = await limitGroups(spans, 'rate()', by, range, signal)
  const chart = await rangeQuery(metricsQuery(query, '', `rate()${byClause(by)}`), range, signal)
  // Most spans lack any given attribute, and their line would flatten all others.
  const set = chart.series.filter(({ labels }) =>
    by.some((attribute) => (labels[attribute] ?? 'nil') !== 'nil'),
  )
  const series = set.length > 0 ? set : chart.series
  const unset =
    series.length < chart.series.length ? `Spans without ${by.join(', ')} are not shown` : undefined
  const [lines, rest] = topLines({ ...chart, series }, by, ({ values }) => sum(values))
  if (rest.length > 0) {
    const values = chart.times.map((_, i) => sum(rest.map((other) => other.values[i] ?? 0)))
    lines.push({ name: `${rest.length} others`, colour: 'muted', values, dashed: true })
  }
  return { times: chart.times, lines, note: note ?? unset }
}

const QUANTILES: [p: number, name: string, colour: string][] = [
  [0.5, 'p50', 'service-0'],
  [0.95, 'p95', 'service-2'],
  [0.99, 'p99', 'service-6'],
]

/** Three quantiles of all requests, or the p95 of the slowest groups. */
async function loadDurations(spans: string, by: string[], range: Range, signal: AbortSignal): Promise<Drawn> {
  if (by.length === 0) {
    const { times, series } = await rangeQuantiles(
      spans,
      QUANTILES.map(([p]) => p),
      by,
      range,
      signal,
    )
    const lines = QUANTILES.flatMap(([p, name, colour]) => {
      const found = series.find(({ labels }) => Number(labels['p']) === p)
      return found ? [{ name, colour, values: found.values }] : []
    })
    return { times, lines }
  }
  const { query, note } = await limitGroups(spans, P95, by, range, signal)
  const chart = await rangeQuantiles(query, [0.95], by, range, signal)
  const [lines, rest] = topLines(
    chart,
    by,
    ({ values }) => sum(values) / (values.filter(Boolean).length || 1),
  )
  const cut =
    rest.length > 0 ? `The ${lines.length} slowest of ${lines.length + rest.length} groups` : undefined
  return { times: chart.times, lines, note: note ?? cut }
}

function ChartCard(props: {
  title: string
  query: string
  by: string[]
  load: (query: string, by: string[], range: Range, signal: AbortSignal) => Promise<Drawn>
  format: (value: number) => string
  none: string
  marks: number[]
}): VNode {
  const { range, key, estimated } = scope.value
  const { query, by } = props
  const loaded = useLoad(key + query + by.join(), (signal) => props.load(query, by, range, signal))
  if (loaded.error !== undefined && !loaded.loading) {
    return (
      <section class="card">
        <h2>{props.title}</h2>
        <Failure error={loaded.error} retry={loaded.retry} />
      </section>
    )
  }
  const chart = loaded.data
  if (!chart || chart.lines.length === 0) {
    return (
      <section class="card">
        <h2>{props.title}</h2>
        <p class="muted card-empty">{chart ? props.none : 'Loading…'}</p>
      </section>
    )
  }
  return (
    <div class={loaded.loading ? 'stale' : ''}>
      <LineChart
        title={props.title}
        times={chart.times}
        lines={chart.lines}
        note={chart.note}
        format={props.format}
        marks={props.marks}
        estimated={estimated}
      />
    </div>
  )
}

/** Rate, errors and durations. */
export function Charts({ marks }: { marks: number[] }): VNode {
  const { spans, requests } = scope.value
  const chosen = grouping()
  const by = chosen.length > 0 ? chosen : [SERVICE]
  return (
    <div class="cards three">
      <ChartCard
        title="Spans per second"
        query={spans}
        by={by}
        load={loadRates}
        format={number}
        none="No spans"
        marks={marks}
      />
      <ChartCard
        title="Errors per second"
        query={spansQuery(spans, 'status = error')}
        by={by}
        load={loadRates}
        format={number}
        none="No errors"
        marks={marks}
      />
      <ChartCard
        title={chosen.length > 0 ? 'Duration p95' : 'Duration'}
        query={requests}
        by={chosen}
        load={loadDurations}
        format={seconds}
        none="No requests"
        marks={marks}
      />
    </div>
  )
}
