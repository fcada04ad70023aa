import type { VNode } from 'preact'
import { clock, count } from '../format'
import { change, link } from '../route'
import { server } from '../server'
import { serviceLink, serviceName } from '../service/link'
import { beginsLate, endsEarly, fitted, type Activity } from './activity'
import type { Marks } from './marks'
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

/** Requests that have ended, although they are still sent, or their callers fail without them. */
export function Silences({ marks }: { marks: Marks | undefined }): VNode {
  return (
    <>
      {marks?.silences.map(({ condition, service, name, isConsumer, life, callers, callersFail }) => (
        <p class="notice" key={condition}>
          <a href={serviceLink(service)}>{serviceName(service)}</a> has reported no{' '}
          {isConsumer ? 'messages' : 'requests'}
          {name && ` in ${name}`} since {clock(life.end * 1000)},{' '}
          {callersFail ? 'and since then requests fail in' : 'but they are still sent by'}{' '}
          {callers.map(serviceName).join(', ')}.
        </p>
      ))}
    </>
  )
}

/** Marks the service of such requests or, with a `name`, their consumer. */
export function SilentBadge(props: {
  marks: Marks | undefined
  service: string
  name?: string
}): VNode | null {
  const silence = props.marks?.silences.find(
    ({ service, name }) => service === props.service && name === (props.name ?? name),
  )
  return silence ? <span class="badge">{silence.isConsumer ? 'silent consumer' : 'silent'}</span> : null
}
