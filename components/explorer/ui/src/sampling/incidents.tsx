import type { VNode } from 'preact'
import { writeBaseline } from '../causes/sides'
import { clock, count, duration } from '../format'
import { serviceClass } from '../parts/common'
import { link } from '../route'
import type { Incident } from './api'

function Item({ incident }: { incident: Incident }): VNode {
  const { state, service, cause, ranges, ended_at } = incident
  const started = Date.parse(incident.started_at)
  const causes = link('causes', {
    from: String(ranges.start * 1000),
    to: String(ranges.end * 1000),
    baseline: writeBaseline({ start: ranges.baselineStart, end: ranges.baselineEnd }),
  })
  return (
    <li class={`entry ${serviceClass(cause?.service ?? service)}`}>
      <div>
        <b>{incident.message}</b>
        <p class="muted">
          <span class={`badge episode-${state}`}>{state}</span> <span class="dot" />{' '}
          {cause ? `likely cause: ${cause.service}` : `${service}, no cause found`} · began at{' '}
          {clock(started)}
          {ended_at && `, lasted ${duration((Date.parse(ended_at) - started) * 1e6)}`} ·{' '}
          {count(incident.episodes.length, 'episode')}
        </p>
      </div>
      <a class="button" href={causes}>
        Show causes
      </a>
    </li>
  )
}

/** Episodes that belong to one fault, with its likely cause. */
export function Incidents({ incidents }: { incidents: Incident[] }): VNode | null {
  if (incidents.length === 0) return null
  return (
    <section class="card">
      <h2>
        Incidents <span class="muted">Episodes that overlap in time and share call paths</span>
      </h2>
      <ul class="entries" aria-label="Incidents">
        {incidents.map((incident) => (
          <Item key={incident.id} incident={incident} />
        ))}
      </ul>
    </section>
  )
}
