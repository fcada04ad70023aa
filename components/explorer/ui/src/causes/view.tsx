import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { withTypedError } from '../api/search'
import { FilterBar } from '../filter/bar'
import { QueryFailure } from '../filter/query-failure'
import { OwnRange } from '../filter/range-picker'
import { clock, count, duration, percent } from '../format'
import { readBox, writeBox, type Box } from '../overview/heat'
import { IconButton } from '../parts/common'
import { Latest } from '../parts/latest'
import { useLoad } from '../parts/load'
import { currentRange, rangeText, refreshes, type Range } from '../range'
import { change, link, route } from '../route'
import { findCauses, loadCauses, type Causes } from './api'
import { Changes } from './changes'
import './causes.css'
import { seconds, signed } from './parts'
import { CriticalPath, Ranking } from './rows'
import { readBaseline, readSides, writeBaseline } from './sides'
import { leftOut } from './timeline'

const EARLIER: [value: string, title: string][] = [
  ['', 'Before the change'],
  ['before', 'The time before the range'],
  ['1d', 'A day earlier'],
  ['7d', 'A week earlier'],
]

function BaselinePicker({ range }: { range: Range }): VNode {
  const own = useSignal(false)
  const text = route.value.params['baseline'] ?? ''
  const chosen = readBaseline(text, range)
  const choose = (value: string): void => {
    own.value = value === 'own'
    if (!own.value) change({ baseline: value, change: undefined })
  }
  return (
    <div class="own-range">
      <label>
        Baseline{' '}
        <select
          value={own.value ? 'own' : chosen || text === 'before' ? text : ''}
          onChange={(event) => choose(event.currentTarget.value)}
        >
          {EARLIER.map(([value, title]) => (
            <option key={value} value={value}>
              {title}
            </option>
          ))}
          {chosen && !EARLIER.some(([value]) => value === text) && (
            <option value={text}>{rangeText(chosen)}</option>
          )}
          <option value="own">From … to …</option>
        </select>
      </label>
      {own.value && (
        <OwnRange
          range={chosen ?? { start: 2 * range.start - range.end, end: range.start }}
          onPick={(picked) => choose(writeBaseline(picked))}
        />
      )}
    </div>
  )
}

function BoxChip({ box }: { box: Box }): VNode {
  const { q, from, to, spans } = route.value.params
  return (
    <span class="filter">
      <a href={link('overview', { q, from, to, spans, box: writeBox(box) })}>Box on the heat map</a>
      <IconButton icon="close" label="Remove the box" onClick={() => change({ box: undefined })} />
    </span>
  )
}

function headline({ status, causes, traces, partial, minor }: Causes): string {
  const name = `${causes[0]?.findings[0]?.type === 'queue_time' ? 'the queue ' : ''}${causes[0]?.service || 'unnamed'}`
  if (status === 'changed') return minor ? `A minor change in ${name}` : `Most likely cause: ${name}`
  if (status === 'unchanged')
    return `No significant change${partial ? ' in the data that could be read' : ''}`
  return traces === 0 ? 'No traces to compare' : 'Too little data to compare'
}

const RANGES = 3

const rangesText = (ranges: Range[]): string =>
  ranges.slice(-RANGES).map(rangeText).join(', ') +
  (ranges.length > RANGES ? ` and ${ranges.length - RANGES} more` : '')

/** The result in a sentence, and what was compared. */
function Verdict({ found, box }: { found: Causes; box: Box | null }): VNode {
  const { traces, baselineTraces, status } = found
  const { q, from, to } = route.value.params
  const limits = [box?.low && `longer than ${duration(box.low)}`, box?.high && `up to ${duration(box.high)}`]
  const long = limits.filter(Boolean).join(' and ')
  // The heading and the list say the rest.
  const remarks = found.message
    .replace(/^Compared .*? baseline\./, '')
    .replace(`The most likely cause is ${found.causes[0]?.service}.`, '')
    .replace(`The most likely cause is the queue ${found.causes[0]?.service}.`, '')
    .replace(
      / The change began at .*?( The most harmful one: (.*?) The change began at .*)?$/s,
      (_, all, other) =>
        other
          ? ` Another change${/ and ended at /.test(all) ? ', now over,' : ''} has done more harm: ${other}`
          : '',
    )
  const { changedAt, endedAt, errorRatio = 0, baselineErrorRatio = 0, excluded = [] } = found
  const [shown] = found.changes ?? []
  const deploys = shown ? [shown.deploy ?? []].flat() : (found.deploys ?? [])
  const earlier = shown?.earlier ?? []
  const { changes, noise } = leftOut(excluded, found.changes ?? [])
  const omitted = [
    noise > 0 && `${seconds(noise)} of noise`,
    changes.length > 0 && `other changes (${rangesText(changes)})`,
  ].filter(Boolean)
  const queued = found.causes[0]?.findings.find(({ type }) => type === 'queue_time')
  const hasErrors = errorRatio > 0 || baselineErrorRatio > 0
  // A search for a change that finds none compares nothing.
  const hasSides = baselineTraces > 0 || found.baselineStart !== found.start
  return (
    <section class="card verdict">
      <div role="status">
        <h2>{headline(found)}</h2>
        {changedAt !== undefined && (
          <p class="began">
            It began at <b>{clock(changedAt * 1000)}</b>
            {endedAt === undefined ? shown && ' and still lasts' : ` and ended at ${clock(endedAt * 1000)}`}.
            {earlier.length > 0 && ` It recurs: it was also there from ${rangesText(earlier)}.`}
            {deploys.map(({ service, version, firstSeenAt, rollback }) => (
              <span key={`${service} ${version}`}>
                {' '}
                <b>
                  {service || 'unnamed'} {version}
                </b>{' '}
                {rollback ? 'came back' : 'was deployed'} at {clock(firstSeenAt * 1000)}.
              </span>
            ))}
          </p>
        )}
        <p class="muted">
          {remarks}
          {omitted.length > 0 && ` Left out: ${omitted.join(', and ')}.`}
        </p>
      </div>
      {hasSides && (
        <dl>
          <dt>
            <span class="key key-selected" /> Observed
          </dt>
          <dd>
            {queued && <b>{seconds(queued.observed)} in the queue; requests: </b>}
            {hasErrors && traces > 0 && <b>{percent(errorRatio)} failed, </b>}
            {traces > 0 && <b>{seconds(found.duration)} on average </b>}
            {traces > 0 && baselineTraces > 0 && `(${signed(found.duration - found.baselineDuration)}) `}
            <span class="muted">
              {count(traces, 'trace')}
              {long && ` with a span ${long}`}, {rangeText(found)}
            </span>
          </dd>
          <dt>
            <span class="key key-others" /> Baseline
          </dt>
          <dd>
            {queued && <b>{seconds(queued.baseline)} in the queue; requests: </b>}
            {hasErrors && baselineTraces > 0 && <b>{percent(baselineErrorRatio)} failed, </b>}
            {baselineTraces > 0 && <b>{seconds(found.baselineDuration)} on average </b>}
            <span class="muted">
              {count(baselineTraces, box ? 'other trace' : 'trace')},{' '}
              {rangeText({ start: found.baselineStart, end: found.baselineEnd })}
            </span>
          </dd>
        </dl>
      )}
      {status !== 'changed' && (
        <p class="row-of-buttons">
          <a href={link('overview', { q, from, to })}>Draw a box on the heat map</a>
        </p>
      )}
    </section>
  )
}

/** Which service explains that some traces are slower, or fail more often, than others. */
export function CausesView(): VNode {
  const { params } = route.value
  const range = currentRange()
  const box = readBox(params['box'])
  const asked = JSON.stringify(params)
  const loaded = useLoad(`${asked} ${refreshes.value}`, async (signal) => {
    const sides = readSides(params, range)
    const request =
      box || params['baseline']
        ? loadCauses(sides, signal)
        : findCauses(sides, Number(params['change']) || undefined, signal)
    const found = await withTypedError(params['q'] ?? '', range, signal, request)
    return { found, selection: sides.q, box }
  })
  useEffect(() => {
    document.title = 'Causes · Vivace'
  }, [])
  return (
    <div class="page causes">
      <FilterBar />
      <header class="state">
        <h1>Why is it slow?</h1>
        {box ? <BoxChip box={box} /> : <BaselinePicker range={range} />}
      </header>
      {loaded.error !== undefined && !loaded.loading && (
        <QueryFailure error={loaded.error} retry={loaded.retry} />
      )}
      {!loaded.data && loaded.loading && <p class="empty muted">Loading…</p>}
      <Latest loaded={loaded}>
        {(shown) => (
          <>
            <Verdict found={shown.found} box={shown.box} />
            <Changes found={shown.found} />
            {shown.found.causes.length > 0 && <Ranking {...shown} />}
            {shown.found.criticalPath.length > 0 && <CriticalPath {...shown} />}
          </>
        )}
      </Latest>
    </div>
  )
}
