import type { VNode } from 'preact'
import { clock, count } from '../format'
import { change, link } from '../route'
import { server } from '../server'
import { serviceName } from '../service/link'
import { beginsLate, endsEarly, fitted, type Activity } from './activity'
import { scope } from './scope'

/** Spans that clients believe to be stored, and that are not. */
export function Discarded(): VNode | null {
  const reasons = server.value?.discarded_spans.filter(({ spans }) => spans > 0) ?? []
  if (reasons.length === 0) return null
  return (
    <p class="notice">
      Discarded since the server started:{' '}
      {reasons.map(({ reason, spans }) => `${count(spans, 'span')} (${reason})`).join(', ')}.{' '}
      <a href={link('operations')}>Status</a>
    </p>
  )
}

/** OpenTelemetry's SDKs make up this name, and all such applications count as one service. */
export function Unnamed({ services }: { services: string[] }): VNode | null {
  const names = services.filter((name) => /^(unknown_service(:.*)?)?$/.test(name))
  if (names.length === 0) return null
  return (
    <p class="notice">
      <b>{names.slice(0, 3).map(serviceName).join(', ')}</b>: an application sends spans without a name of its
      own. Set <code>OTEL_SERVICE_NAME</code> in its environment.
    </p>
  )
}

/** Says that the data fill only a part of the range, and whether the `rates` and `charts` of a view cover just that. */
export function DataTime(props: { activity: Activity; rates?: boolean; charts?: boolean }): VNode | null {
  const { whole, time } = props.activity
  const { fit, mayFit, query } = scope.value
  const canFit = props.charts && mayFit && fitted(props.activity) !== undefined
  const covering = [props.rates && 'rates', canFit && fit && 'charts'].filter(Boolean).join(' and ')
  const silent = [
    beginsLate(time, whole) && `before ${clock(time.start * 1000)}`,
    endsEarly(time, whole) && `after ${clock(time.end * 1000)}`,
  ].filter(Boolean)
  if (silent.length === 0 || !(covering || canFit)) return null
  return (
    <p class={`data-time ${mayFit && endsEarly(time, whole) ? 'notice' : 'muted'}`}>
      This range has no {query && 'matching '}spans {silent.join(' or ')}
      {covering && `, so ${covering} cover the time that has data`}.{' '}
      {canFit && (
        <button type="button" class="link" onClick={() => change({ fit: fit ? 'no' : undefined })}>
          {fit ? 'Show the whole range' : 'Fit the charts to the data'}
        </button>
      )}
    </p>
  )
}
