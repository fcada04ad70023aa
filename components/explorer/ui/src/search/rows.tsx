import { useSignal, type Signal } from '@preact/signals'
import type { ComponentChildren, VNode } from 'preact'
import type { FoundTrace, Order } from '../api/search'
import { clock, count, duration, timestamp } from '../format'
import { Arriving } from '../parts/arriving'
import { IconButton, serviceClass } from '../parts/common'
import { Wrapped } from '../parts/elided'
import { Icon } from '../parts/icon'
import { change } from '../route'
import { absence } from '../tenants'
import { endpointOf, matchedValues, shortId, traceName, valuesOf } from './columns'
import { mainSpan, traceLink } from './links'

function Services({ trace }: { trace: FoundTrace }): VNode {
  return (
    <span class="services">
      {trace.services.slice(0, 4).map((service) => (
        <span
          key={service.name}
          class={serviceClass(service.name)}
          title={`${service.name}: ${count(service.spans, 'span')}, ${count(service.errors, 'error')}`}
        >
          <span class="dot" /> {service.name || 'unnamed'} <span class="muted">{service.spans}</span>
          {service.errors > 0 && (
            <span class="error-text">
              {' '}
              <Icon name="alert" label="errors:" />
              {service.errors}
            </span>
          )}
        </span>
      ))}
      {trace.services.length > 4 && <span class="muted">and {trace.services.length - 4} more</span>}
    </span>
  )
}

/** What matched, by its own name: the root's name says nothing about that. */
function Matched({ trace }: { trace: FoundTrace }): VNode | null {
  const open = useSignal(false)
  const first = mainSpan(trace)
  if (!first) return null
  if (trace.matched === 1 && first.name === trace.rootName) return null
  const left = trace.matched - trace.spans.length
  return (
    <div class="matched">
      {(open.value ? trace.spans : [first]).map((span) => (
        <a key={span.id} href={traceLink(trace, span.id)} class={serviceClass(span.service)}>
          <span class="dot" />{' '}
          <span>
            <Wrapped text={span.name || 'unnamed'} />{' '}
            <span class="muted length">{duration(span.duration)}</span>
          </span>
          {span.error && <Icon name="alert" label="failed" />}
        </a>
      ))}
      {trace.matched > 1 && (
        <button
          type="button"
          class="link"
          aria-expanded={open.value}
          onClick={() => (open.value = !open.value)}
        >
          {open.value ? 'less' : `and ${trace.matched - 1} more`}
        </button>
      )}
      {open.value && left > 0 && <span class="muted">{left} others are in the trace</span>}
    </div>
  )
}

/** The server's orders, as sorts. */
export const ORDERS: Record<Order, string> = { newest: '-:start', slowest: '-:duration' }

/** The server finds the newest and the slowest traces. Any other order sorts those that are listed. */
function Head(props: {
  column: string
  title: string
  sort: string | undefined
  children?: ComponentChildren
}): VNode {
  const { column, title, sort } = props
  if (sort === undefined) return <th>{title}</th>
  const down = `-${column}`
  const isOn = sort === column || sort === down
  const next = (isOn ? sort === column : /^:(start|duration|spans)$/.test(column)) ? down : column
  const click = (): void => {
    const order = next === ORDERS.slowest ? 'slowest' : undefined
    change(order || next === ORDERS.newest ? { order, sort: undefined } : { sort: next })
  }
  return (
    <th aria-sort={isOn ? (sort === down ? 'descending' : 'ascending') : 'none'}>
      <button type="button" class="sort" onClick={click}>
        {title}
        <span aria-hidden="true">{isOn && (sort === down ? '↓' : '↑')}</span>
      </button>{' '}
      {props.children}
    </th>
  )
}

/** Without `sort` and `selected`, a plain table. */
export function Rows(props: {
  traces: FoundTrace[]
  columns: string[]
  sort?: string
  selected?: Signal<FoundTrace[]>
}): VNode {
  const { traces, columns, sort, selected } = props
  const longest = Math.max(...traces.map((trace) => trace.duration), 1)
  const toggle = (trace: FoundTrace): void => {
    if (!selected) return
    const others = selected.value.filter(({ id }) => id !== trace.id)
    selected.value = others.length < selected.value.length ? others : [...others.slice(-1), trace]
  }
  const remove = (column: string): void =>
    change({
      cols: columns.filter((other) => other !== column).join(' '),
      ...(sort?.replace(/^-/, '') === column && { sort: undefined }),
    })
  return (
    <table class="results stacked">
      <thead>
        <tr>
          <Head column=":start" title="Start" sort={sort} />
          <Head column=":trace" title="Trace" sort={sort} />
          <Head column=":duration" title="Duration" sort={sort} />
          <Head column=":id" title="ID" sort={sort} />
          <Head column=":matched" title="Matched span" sort={sort} />
          {columns.map((column) => (
            <Head key={column} column={column} title={column} sort={sort}>
              <IconButton icon="close" label={`Remove column ${column}`} onClick={() => remove(column)} />
            </Head>
          ))}
          <Head column=":spans" title="Services and spans" sort={sort} />
        </tr>
      </thead>
      <tbody>
        {traces.map((trace) => (
          <tr key={trace.id}>
            <td class="start" title={timestamp(trace.startMs)}>
              <label>
                {selected && (
                  <input
                    type="checkbox"
                    aria-label={`Select trace ${shortId(trace.id)} to compare`}
                    checked={selected.value.some(({ id }) => id === trace.id)}
                    onChange={() => toggle(trace)}
                  />
                )}
                {clock(trace.startMs)}
              </label>
            </td>
            <td class={`named ${serviceClass(endpointOf(trace).service)}`}>
              <a class="root" href={traceLink(trace)}>
                <Wrapped text={traceName(trace)} />
              </a>{' '}
              <span class="muted">
                {endpointOf(trace).service || (trace.rootName || trace.isArriving ? '' : `root ${absence()}`)}
              </span>{' '}
              <Arriving trace={trace} />
            </td>
            <td class="length">
              <span
                class="length-bar"
                style={{ width: `${Math.max(1, (trace.duration / longest) * 70)}px` }}
              />{' '}
              {trace.duration < 1e6 ? 'under 1 ms' : duration(trace.duration)}
            </td>
            <td class="code muted" title={trace.id}>
              {shortId(trace.id)}
            </td>
            <td>
              <Matched trace={trace} />
            </td>
            {columns.map((column) => (
              <td key={column} data-label={column}>
                {valuesOf(trace, column) ? (
                  <>
                    <Wrapped text={valuesOf(trace, column)} />
                    {!matchedValues(trace, column) && (
                      <span class="muted" title="The value of the root span">
                        {' '}
                        (root)
                      </span>
                    )}
                  </>
                ) : (
                  <span class="muted">–</span>
                )}
              </td>
            ))}
            <td>
              <Services trace={trace} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}
