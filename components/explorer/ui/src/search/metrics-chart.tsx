import type { VNode } from 'preact'
import { metricsRange, rangeQuery, sum, type Labels, type Series } from '../api/metrics'
import { number, seconds } from '../format'
import { MetricsLimit } from '../overview/metrics-limit'
import { scope } from '../overview/scope'
import { Failure } from '../parts/common'
import { Latest } from '../parts/latest'
import { LineChart, type Line } from '../parts/line-chart'
import { useLoad } from '../parts/load'
import { mask, splitQuery } from '../query'
import { currentRange, refreshes } from '../range'
import { route } from '../route'

const TITLE = 'Metrics query'
const SHOWN = 10
const MAX_SERIES = 1000
const DURATION_FUNCTION = /\|\s*(min|max|avg|sum|quantile)_over_time\s*\(\s*(span:)?duration\b/
const DURATION_HISTOGRAM = /histogram_over_time\s*\(\s*(span:|trace:|trace)?[dD]uration\b/

function seriesName(labels: Labels, bucket: (bound: number) => string): string {
  const parts = Object.entries(labels).map(([key, value]) => {
    if (key === 'p') return `p${Number((Number(value) * 100).toPrecision(6))}`
    if (key === '__bucket') return `≤ ${bucket(Number(value))}`
    return key.startsWith('__') ? value : `${key.replace(/^(span|resource)?\./, '')}=${value}`
  })
  return parts.join(', ') || 'value'
}

const magnitude = ({ values }: Series): number => sum(values.map((value) => Math.abs(value ?? 0)))

/** Draws a TraceQL metrics query as it was typed. */
export function MetricsChart({ query }: { query: string }): VNode {
  const { from, to } = route.value.params
  const range = metricsRange(currentRange())
  const loaded = useLoad(JSON.stringify([query, from, to, refreshes.value]), async (signal) => {
    const { times, series } = await rangeQuery(query, range, signal, { maxSeries: MAX_SERIES })
    const masked = mask(splitQuery(query).body)
    // The result of arithmetic between queries has no known unit.
    const isDuration = DURATION_FUNCTION.test(masked) && !/\)\s*[-+*/]|[-+*/]\s*\(/.test(masked)
    const isQuantile = masked.includes('quantile_over_time')
    const lines = series
      .sort((a, b) => magnitude(b) - magnitude(a))
      .slice(0, SHOWN)
      .map(({ labels, values }, i): Line => ({
        name: seriesName(labels, DURATION_HISTOGRAM.test(masked) ? seconds : number),
        colour: `service-${i}`,
        values: isQuantile ? values.map((value) => value || null) : values,
      }))
    const note = series.length > SHOWN ? `The ${SHOWN} largest of ${series.length} series.` : undefined
    return { times, lines, format: isDuration ? seconds : number, note }
  })
  return (
    <>
      {loaded.error !== undefined && !loaded.loading && <Failure error={loaded.error} retry={loaded.retry} />}
      {!loaded.data && loaded.loading && <p class="card card-empty muted">Loading…</p>}
      <Latest loaded={loaded}>
        {(chart) =>
          chart.lines.length > 0 ? (
            <LineChart title={TITLE} height={240} estimated={scope.value.estimated} {...chart} />
          ) : (
            <section class="card">
              <h2>{TITLE}</h2>
              <p class="muted card-empty">No series</p>
            </section>
          )
        }
      </Latest>
      {route.value.view === 'search' && <MetricsLimit />}
    </>
  )
}
