import type { VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import { clock, count, percent, seconds } from '../format'
import { LineChart } from '../parts/line-chart'
import { rangeText } from '../range'
import { link, route } from '../route'
import type { Causes, Change } from './api'
import { Operation } from './parts'
import { inOrder, marksOf, without } from './timeline'

const SIGNALS: Record<string, string> = {
  latency: 'Mean duration',
  errors: 'Error ratio',
  queue_time: 'Mean queue time',
}

const signalName = ({ signal, silent }: Change): string =>
  silent ? 'Unanswered' : (SIGNALS[signal] ?? signal)
const formatOf = ({ signal }: Change): ((value: number) => string) =>
  signal === 'errors' ? percent : seconds

function Chart({ found, change, all }: { found: Causes; change: Change; all: Change[] }): VNode {
  const drawn = useMemo(() => {
    const { service, operation } = change
    const series = change.meanSeries ?? change.series ?? []
    const sides = { neutral: { start: found.baselineStart, end: found.baselineEnd }, accent: found }
    const times = series.map(([at]) => at)
    const marks = marksOf(all, change, { start: times[0] ?? 0, end: times.at(-1) ?? 0 })
    return {
      times,
      lines: [
        {
          name: `${service} ${operation}`,
          colour: 'text',
          values: series.map(([, value]) => value),
          overall: change.observedMean ?? change.observed,
        },
      ],
      bands: Object.entries(sides).flatMap(([colour, side]) =>
        without(side, found.excluded ?? []).map((part) => ({ ...part, colour })),
      ),
      marks: marks.map(({ at }) => at),
      markLabels: marks.map(({ label }) => label),
    }
  }, [found])
  return (
    <LineChart title={signalName(change)} format={formatOf(change)} height={160} {...drawn}>
      <p class="muted small">
        <span class="key key-others" /> baseline <span class="key key-selected" /> observed. Numbers mark
        where the changes began.
      </p>
    </LineChart>
  )
}

function Item({ change, isShown }: { change: Change; isShown: boolean }): VNode {
  const { changedAt, endedAt, deploy, earlier = [] } = change
  const format = formatOf(change)
  return (
    <li>
      <a href={link('causes', { ...route.value.params, change: String(changedAt) })} aria-current={isShown}>
        <Operation spans={change} /> {change.minor && <span class="badge">minor</span>}{' '}
        {earlier.length > 0 && <span class="badge">recurs: {count(earlier.length, 'time')} before</span>}
        <p>
          {signalName(change)} {format(change.baselineMean ?? change.baseline)} →{' '}
          <b>{format(change.observedMean ?? change.observed)}</b>
          <span class="muted">
            ,{' '}
            {endedAt === undefined
              ? `since ${clock(changedAt * 1000)}, still lasts`
              : `${rangeText({ start: changedAt, end: endedAt })}, ended`}
            {deploy && `, with ${deploy.service} ${deploy.version}`}
          </span>
        </p>
      </a>
    </li>
  )
}

/** The changes of the range, and a chart of the one whose causes are shown. */
export function Changes({ found }: { found: Causes }): VNode | null {
  const [shown] = found.changes ?? []
  if (!shown) return null
  const all = inOrder(found.changes ?? [])
  return (
    <div class="cards beside-heat">
      <section class="card">
        <h2>
          {count(all.length, 'change')}{' '}
          {all.length > 1 && <span class="muted">Select one for its causes</span>}
        </h2>
        <ol class="changes" aria-label="Changes">
          {all.map((change, i) => (
            <Item key={i} change={change} isShown={change === shown} />
          ))}
        </ol>
      </section>
      {Boolean(shown.series?.length) && <Chart found={found} change={shown} all={all} />}
    </div>
  )
}
