import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { search } from '../api/search'
import { ago, clock, count, duration } from '../format'
import { Failure, serviceClass } from '../parts/common'
import { Icon } from '../parts/icon'
import { useLoad, type Loaded } from '../parts/load'
import { refreshes, type Range } from '../range'
import { link } from '../route'
import { Rows } from '../search/rows'
import { closeEpisode, type Anomalies, type Episode } from './api'
import { Incidents } from './incidents'
import { mayEdit, TraceLinks, useAction } from './parts'

const TRACES = 8
/** Seconds around an episode in which its traces are searched. */
const MARGIN = 120

function rangeOf({ started_at, ended_at }: Episode): Range {
  const end = ended_at ? Date.parse(ended_at) : Date.now()
  return { start: Date.parse(started_at) / 1000 - MARGIN, end: Math.ceil(end / 1000) + MARGIN }
}

function Traces({ episode }: { episode: Episode }): VNode {
  const range = rangeOf(episode)
  const found = useLoad(`${episode.last_fired_at} ${refreshes.value}`, (signal) =>
    search(episode.query, range, { limit: TRACES }, signal),
  )
  const params = { q: episode.query, from: String(range.start * 1000), to: String(range.end * 1000) }
  return (
    <div class="episode-traces">
      {episode.examples.length > 0 && (
        <p>
          <span class="muted">Examples:</span> <TraceLinks ids={episode.examples.slice(0, TRACES)} />
        </p>
      )}
      <p class="row-of-buttons">
        <code>{episode.query}</code>
        <a href={link('search', params)}>Search</a>
        <a href={link('overview', params)}>Charts</a>
      </p>
      {found.error !== undefined && !found.loading && <Failure error={found.error} retry={found.retry} />}
      {!found.data && found.loading && <p class="muted">Loading…</p>}
      {found.data?.status === 'PARTIAL' && <p class="notice">Partial results: {found.data.message}</p>}
      {found.data?.traces.length === 0 && (
        <p class="muted">No stored trace of that time matches the query.</p>
      )}
      {found.data && found.data.traces.length > 0 && (
        <div class="scroll" tabIndex={0} role="group" aria-label="Newest traces of the episode">
          <Rows traces={found.data.traces} columns={[]} />
        </div>
      )}
    </div>
  )
}

function Item({ episode, first }: { episode: Episode; first: boolean }): VNode {
  const expanded = useSignal(first)
  const action = useAction()
  const started = Date.parse(episode.started_at)
  const close = (): void =>
    action.run(async () => {
      await closeEpisode(episode.id)
      refreshes.value++
    })
  return (
    <li class={serviceClass(episode.service)}>
      <div class="entry">
        <div>
          <button
            type="button"
            class="link episode-title"
            aria-expanded={expanded.value}
            onClick={() => (expanded.value = !expanded.value)}
          >
            <Icon name={expanded.value ? 'chevronDown' : 'chevronRight'} />
            {episode.message}
          </button>
          <p class="muted">
            <span class={`badge episode-${episode.state}`}>{episode.state}</span> <span class="dot" />{' '}
            {episode.service} · {episode.type.replaceAll('_', ' ')} · began at {clock(started)}
            {episode.ended_at
              ? `, lasted ${duration((Date.parse(episode.ended_at) - started) * 1e6)}`
              : `, last seen ${ago(Date.parse(episode.last_fired_at))}`}{' '}
            · {count(episode.traces, 'trace')} kept
          </p>
        </div>
        {episode.state === 'open' && mayEdit() && (
          <button type="button" title="Ends the episode, so that it keeps no more traces" onClick={close}>
            Close episode
          </button>
        )}
      </div>
      {action.failure}
      {expanded.value && <Traces episode={episode} />}
    </li>
  )
}

/** The incidents and episodes of the last day, each episode with its traces. */
export function AnomaliesTab({ loaded }: { loaded: Loaded<Anomalies> }): VNode {
  const { data } = loaded
  return (
    <>
      {loaded.error !== undefined && <Failure error={loaded.error} retry={loaded.retry} />}
      {!data && loaded.error === undefined && <p class="empty muted">Loading…</p>}
      {data && !data.enabled && (
        <section class="empty">
          <h2>Anomaly detection is off</h2>
          <p>
            It learns the latency and the error rate of each operation, and notices new operations, calls and
            exceptions. While one deviates, an episode is open and example traces are kept. To turn it on, add
            a <a href={link('sampling')}>policy</a> of the type <code>anomaly</code>; the default policies
            have one.
          </p>
        </section>
      )}
      {data?.enabled && <Incidents incidents={data.incidents ?? []} />}
      {data?.enabled && (
        <section class="card">
          <h2>
            Episodes of the last 24 hours{' '}
            <span class="muted">
              {data.operations_with_baseline.toLocaleString('en')} of {count(data.operations, 'operation')}{' '}
              with a baseline
            </span>
          </h2>
          {data.episodes.length === 0 && (
            <p class="muted card-empty">
              {data.operations_with_baseline === 0
                ? 'Warming up: a baseline needs 15 minutes of traffic.'
                : 'No anomalies.'}
            </p>
          )}
          <ul class="entries" aria-label="Episodes">
            {data.episodes.map((episode, i) => (
              <Item key={episode.id} episode={episode} first={i === 0} />
            ))}
          </ul>
        </section>
      )}
    </>
  )
}
