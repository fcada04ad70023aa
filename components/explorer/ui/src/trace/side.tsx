import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { duration, timestamp } from '../format'
import { CopyButton, serviceClass } from '../parts/common'
import { Icon } from '../parts/icon'
import { link } from '../route'
import { logLink } from '../server'
import { attribute, literal, type ValueType } from '../traceql'
import { extent } from './bar'
import { FLAG, has, type Attribute, type SpanDetails, type TraceData } from './model'
import { isRun } from './rows'
import type { TraceState } from './state'
import { operationKey } from './typical'

const LONG = 240
const TYPES: Partial<Record<Attribute['type'], ValueType>> = {
  string: 'string',
  int: 'int',
  double: 'float',
  bool: 'bool',
}

/** A value as text; a link only if it is an address on the web. Long values open in place. */
function Value({ text }: { text: string }): VNode {
  const open = useSignal(false)
  if (/^https?:\/\/\S+$/i.test(text)) {
    return (
      <a href={text} target="_blank" rel="noopener noreferrer">
        {text}
      </a>
    )
  }
  if (text.length <= LONG) return <>{text}</>
  return (
    <>
      {open.value ? text : `${text.slice(0, LONG)}…`}{' '}
      <button type="button" class="quiet" onClick={() => (open.value = !open.value)}>
        {open.value ? 'less' : `all ${text.length.toLocaleString('en')} characters`}
      </button>
    </>
  )
}

/** Stack traces, statements and long keys can't be read in half of the panel. */
const isWide = ({ key, value }: Attribute): boolean =>
  key.length > 22 || value.length > 48 || value.includes('\n')

function Attributes(props: { title: string; list: Attribute[]; scope?: 'span' | 'resource' }): VNode | null {
  const { title, list, scope } = props
  if (list.length === 0) return null
  return (
    <section>
      <h3>{title}</h3>
      <dl class="attributes">
        {list.map((item) => {
          const type = TYPES[item.type]
          return (
            <div key={item.key} class={isWide(item) ? 'wide' : undefined}>
              <dt>{item.key}</dt>
              <dd>
                <Value text={item.value} />
              </dd>
              <dd class="actions">
                {scope && type && (
                  <a
                    class="icon-button"
                    href={link('search', {
                      q: `{ ${attribute(scope, item.key)} = ${literal(item.value, type)} }`,
                    })}
                    title="Find traces with this value"
                    aria-label={`Find traces with this ${item.key}`}
                  >
                    <Icon name="search" />
                  </a>
                )}
                <CopyButton text={() => item.value} label={`Copy ${item.key}`} />
              </dd>
            </div>
          )
        })}
      </dl>
    </section>
  )
}

/** What a run of equal siblings means. */
const runText = (trace: TraceData, row: number): string => {
  const { count, total } = extent(trace, row)
  return `${count} equal calls under one parent take ${duration(total)} together. One call for all of them is usually faster.`
}

/** What is odd about the span's place in the tree or its times. Nothing is corrected. */
function hints(trace: TraceData, index: number): string[] {
  return [
    has(trace, index, FLAG.orphan) &&
      'Its parent is not part of this trace: not sent yet, dropped, or sampled away.',
    has(trace, index, FLAG.cycle) && 'It is its own ancestor. The tree is cut here.',
    has(trace, index, FLAG.outside) &&
      'It runs before or after its parent. Either the parent does not wait for it, or the clocks of two machines differ. Times are shown as they were sent.',
    has(trace, index, FLAG.badTime) && 'It has no start or no end, or ends before it starts.',
  ].filter((hint): hint is string => hint !== false)
}

function Facts({
  state,
  trace,
  details,
}: {
  state: TraceState
  trace: TraceData
  details: SpanDetails
}): VNode {
  const { index } = details
  const typical = state.typical.value?.get(operationKey(details.service, details.name))
  const facts: [string, string][] = [
    ['Duration', duration(trace.length[index] ?? 0)],
    ['Itself', duration(trace.self[index] ?? 0)],
    ['Starts after', duration(trace.start[index] ?? 0)],
    ['Kind', details.kind],
  ]
  if (typical) facts.push(['Typical', `${duration(typical.median)}; 95 % below ${duration(typical.high)}`])
  return (
    <dl class="facts">
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

/** Everything about one span, beside the tree, so that rows stay where they are. */
export function Side({ state }: { state: TraceState }): VNode {
  const details = state.details.value
  const trace = state.trace.value
  if (!details || !trace) return <aside class="side" id="span-details" tabIndex={-1} aria-label="Span" />
  const logs = logLink({
    traceId: details.traceId,
    spanId: details.id,
    service: details.service,
    at: trace.startMs,
  })
  return (
    <aside class={`side ${serviceClass(details.service)}`} id="span-details" tabIndex={-1} aria-label="Span">
      <header>
        <p>
          <span class="dot" /> {details.service || 'no service name'}
        </p>
        <h2>{details.name || 'unnamed'}</h2>
        {details.status === 'error' && (
          <p class="error-text">
            <Icon name="alert" /> {details.statusMessage || 'Failed, without a message'}
          </p>
        )}
      </header>
      {isRun(state.active.value) && <p class="hint">{runText(trace, state.active.value)}</p>}
      {hints(trace, details.index).map((hint) => (
        <p class="hint" key={hint}>
          {hint}
        </p>
      ))}
      <Facts state={state} trace={trace} details={details} />
      {details.events.length > 0 && (
        <section>
          <h3>Events</h3>
          {details.events.map((event, i) => (
            <details class="event" open={event.name === 'exception'} key={i}>
              <summary>
                {event.name || 'unnamed'} <span class="muted">after {duration(event.at)}</span>
              </summary>
              <Attributes title="" list={event.attributes} />
            </details>
          ))}
        </section>
      )}
      <Attributes title="Attributes" list={details.attributes} scope="span" />
      <Attributes title="Resource" list={details.resource} scope="resource" />
      <Attributes title="Instrumentation" list={details.scope} />
      {details.links.length > 0 && (
        <section>
          <h3>Links</h3>
          <ul>
            {details.links.map((target, i) => (
              <li key={i}>
                <a href={link('trace', { span: target.spanId }, target.traceId)}>{target.traceId}</a>
                <Attributes title="" list={target.attributes} />
              </li>
            ))}
          </ul>
        </section>
      )}
      <section class="ids muted">
        Span {details.id} <CopyButton text={() => details.id} label="Copy span id" />
        <br />
        Starts {timestamp(trace.startMs + (trace.start[details.index] ?? 0) / 1e6)}
        {logs && (
          <>
            <br />
            <a href={logs} target="_blank" rel="noopener noreferrer">
              Logs of this span
            </a>
          </>
        )}
      </section>
    </aside>
  )
}
