import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { rangeQuery } from '../api/metrics'
import { inputText, inputTime } from '../filter/range-picker'
import { clock, percent } from '../format'
import { Estimated, Failure } from '../parts/common'
import { lazyView } from '../parts/lazy'
import { useLoad } from '../parts/load'
import { metricsQuery } from '../query'
import { change, route } from '../route'
import type { Deploy } from './deploys'
import { readBox, readHeat, slowest, writeBox, type Box, type Heat } from './heat'
import { HeatMap } from './heat-map'
import { scope } from './scope'
import type { Survey } from './survey'

const Compare = lazyView(async () => (await import('./compare')).Compare, 'card compare')

const SLOW = 0.05
const DEPLOYS = 3

/** Compares what is after a time with what is before. */
function Since({ heat, onPick }: { heat: Heat; onPick: (at: number) => void }): VNode {
  const start = (heat.times[0] ?? 0) - heat.step
  const end = heat.times.at(-1) ?? 0
  const text = useSignal<string | null>(null)
  if (text.value === null) {
    return (
      <button
        type="button"
        title="Compares everything since a time with everything before"
        onClick={() => (text.value = inputText(Math.round((start + end) / 2)))}
      >
        Compare since a time
      </button>
    )
  }
  const at = inputTime(text.value) / 1000
  return (
    <form
      class="own-range"
      onSubmit={(event) => {
        event.preventDefault()
        text.value = null
        onPick(at)
      }}
    >
      <input
        type="datetime-local"
        step="1"
        aria-label="Since"
        value={text.value}
        onInput={(event) => (text.value = event.currentTarget.value)}
      />
      <button type="submit" disabled={!(at > start && at < end)}>
        Compare
      </button>
    </form>
  )
}

function Buttons({ heat, deploys }: { heat: Heat; deploys: Deploy[] }): VNode {
  const select = (box: Box) => change({ box: writeBox(box) })
  const slow = slowest(heat, SLOW)
  const since = (at: number) => select({ from: at, to: heat.times.at(-1) ?? 0, low: 0, high: 0 })
  return (
    <>
      <button type="button" disabled={slow === null} onClick={() => slow && select(slow.box)}>
        Slowest 5 %
      </button>
      {(!slow || slow.share > SLOW) && (
        <span class="muted">
          {slow ? `The slowest band has ${percent(slow.share)}` : 'All durations are in one band'}
        </span>
      )}
      {deploys.slice(0, DEPLOYS).map((deploy) => (
        <button
          type="button"
          key={`${deploy.service} ${deploy.version} ${deploy.at}`}
          class="deploy"
          title="Compares everything since then with everything before"
          onClick={() => since(deploy.at)}
        >
          Since {deploy.service} {deploy.isRollback && 'went back to '}
          {deploy.version}, {clock(deploy.at * 1000)}
        </button>
      ))}
      <Since heat={heat} onPick={since} />
    </>
  )
}

/** The heat map, and what is shared by the spans in a box of it. */
export function Durations({ survey, deploys }: { survey: Survey; deploys: Deploy[] }): VNode {
  const { key, requests, range, step, all } = survey
  const query = metricsQuery(requests, '', 'histogram_over_time(duration)')
  // A slowdown that has just begun is in the interval that has not ended.
  const loaded = useLoad(key, async (signal) =>
    readHeat(await rangeQuery(query, range, signal, { step, unfinished: true })),
  )
  const heat = loaded.data
  const box = readBox(route.value.params['box'])
  return (
    <>
      <section class="card">
        <header class="card-head">
          <h2>
            {all ? 'Spans' : 'Requests'} by duration {scope.value.estimated && <Estimated />}{' '}
            <span class="muted">Drag a box to see what is special about it</span>
          </h2>
        </header>
        {loaded.error !== undefined && !loaded.loading && (
          <Failure error={loaded.error} retry={loaded.retry} />
        )}
        {heat && heat.total > 0 && (
          <div class={loaded.loading ? 'stale' : ''}>
            <div class="card-head">
              <Buttons heat={heat} deploys={deploys} />
            </div>
            <HeatMap
              heat={heat}
              box={box}
              onBox={(next) => change({ box: writeBox(next) })}
              marks={deploys.map((deploy) => deploy.at)}
            />
          </div>
        )}
        {heat && heat.total === 0 && <p class="muted card-empty">None of them has a duration</p>}
      </section>
      {heat && box && (
        <Compare survey={survey} box={box} heat={heat} onClose={() => change({ box: undefined })} />
      )}
    </>
  )
}
