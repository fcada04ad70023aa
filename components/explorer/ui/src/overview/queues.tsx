import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { byClause, rangeQuery, stepFor } from '../api/metrics'
import { seconds } from '../format'
import { Failure } from '../parts/common'
import { LineChart } from '../parts/line-chart'
import { useLoad } from '../parts/load'
import { metricsQuery, spansQuery } from '../query'
import { affordable } from '../range'
import { link } from '../route'
import { QUEUE_TIME } from '../semconv/conditions'
import { RECEIVERS } from '../semconv/waits'
import { OPERATION } from './failing'
import { groupName, SHOWN } from './groups'
import { durationText, scope } from './scope'
import type { Survey } from './survey'

const MAX_SERIES = 1000

/** How long messages wait for their consumers. The query takes whole traces, so of many spans it reads the newest. */
export function Queues({ survey }: { survey: Survey }): VNode {
  const receivers = survey.kinds.has('producer') ? RECEIVERS : 'kind = consumer'
  const whole = useSignal(false)
  const { data, error, loading, retry } = useLoad(`${survey.key} ${whole.value}`, async (signal) => {
    const { start } = affordable(survey.activity.time, survey.storedSpans)
    const isCut = !whole.value && start > survey.activity.time.start
    const range = isCut ? { start, end: survey.activity.time.end } : survey.range
    const { times, series } = await rangeQuery(
      metricsQuery(survey.spans, receivers, `quantile_over_time(${QUEUE_TIME}, 0.95)${byClause(OPERATION)}`),
      range,
      signal,
      { step: isCut ? stepFor(range) : survey.step, unfinished: true, maxSeries: MAX_SERIES },
    )
    const lines = series
      .map(({ labels, values }) => ({
        name: groupName(labels, OPERATION),
        values: values.map((value) => value || null),
        overall: Math.max(...values.map((value) => value ?? 0)),
      }))
      .filter(({ overall }) => overall > 0)
      .sort((a, b) => b.overall - a.overall)
      .slice(0, SHOWN)
      .map((line, i) => ({ ...line, colour: `service-${i}` }))
    return { times, lines, isCut }
  })
  // A server that does not know the field refuses the query.
  if (error !== undefined) return whole.value ? <Failure error={error} retry={retry} /> : <></>
  if (!data?.lines[0]) return <></>
  const long = `${receivers} && ${QUEUE_TIME} > ${durationText((data.lines[0].overall * 1e9) / 2)}`
  return (
    <div class={loading ? 'stale' : ''}>
      <LineChart
        title="Queue time p95"
        summary="maximum"
        times={data.times}
        lines={data.lines}
        format={seconds}
        estimated={scope.value.estimated}
      >
        <p class="row-of-buttons small">
          <a
            href={link('search', {
              ...scope.value.links,
              q: spansQuery(survey.spans, long),
              order: 'slowest',
            })}
          >
            Longest waits
          </a>
          {data.isCut && (
            <button type="button" class="link" onClick={() => (whole.value = true)}>
              Only the newest part of the range is shown: load all
            </button>
          )}
        </p>
      </LineChart>
    </div>
  )
}
