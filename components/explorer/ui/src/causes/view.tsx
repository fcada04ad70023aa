import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { withTypedError } from '../api/search'
import { FilterBar } from '../filter/bar'
import { QueryFailure } from '../filter/query-failure'
import { OwnRange } from '../filter/range-picker'
import { clock, count, duration } from '../format'
import { readBox, writeBox, type Box } from '../overview/heat'
import { IconButton } from '../parts/common'
import { Latest } from '../parts/latest'
import { useLoad } from '../parts/load'
import { currentRange, rangeText, refreshes, type Range } from '../range'
import { change, link, route } from '../route'
import { findCauses, loadCauses, type Causes } from './api'
import './causes.css'
import { seconds, signed } from './parts'
import { CriticalPath, Ranking } from './rows'
import { readBaseline, readSides, writeBaseline } from './sides'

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
    if (!own.value) change({ baseline: value })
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

function headline({ status, causes, traces, partial }: Causes): string {
  if (status === 'changed') return `Most likely cause: ${causes[0]?.service || 'unnamed'}`
  if (status === 'unchanged')
    return `No significant change${partial ? ' in the data that could be read' : ''}`
  return traces === 0 ? 'No traces to compare' : 'Too little data to compare'
}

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
    .replace(/ The change began at .*/s, '')
  const { changedAt, endedAt, deploys = [] } = found
  // A search for a change that finds none compares nothing.
  const hasSides = baselineTraces > 0 || found.baselineStart !== found.start
  return (
    <section class="card verdict">
      <div role="status">
        <h2>{headline(found)}</h2>
        {changedAt !== undefined && (
          <p class="began">
            It began at <b>{clock(changedAt * 1000)}</b>
            {endedAt !== undefined && ` and ended at ${clock(endedAt * 1000)}`}.
            {deploys.map(({ service, version, firstSeenAt }) => (
              <span key={`${service} ${version}`}>
                {' '}
                <b>
                  {service || 'unnamed'} {version}
                </b>{' '}
                was deployed at {clock(firstSeenAt * 1000)}.
              </span>
            ))}
          </p>
        )}
        <p class="muted">{remarks}</p>
      </div>
      {hasSides && (
        <dl>
          <dt>
            <span class="key key-selected" /> Observed
          </dt>
          <dd>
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
    const load = box || params['baseline'] ? loadCauses : findCauses
    const found = await withTypedError(params['q'] ?? '', range, signal, load(sides, signal))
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
            {shown.found.causes.length > 0 && <Ranking {...shown} />}
            {shown.found.criticalPath.length > 0 && <CriticalPath {...shown} />}
          </>
        )}
      </Latest>
    </div>
  )
}
