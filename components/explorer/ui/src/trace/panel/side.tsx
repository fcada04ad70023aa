import { signal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useMemo, useRef } from 'preact/hooks'
import { count, duration, shortened, timestamp } from '../../format'
import { CopyButton, serviceClass, Toggle } from '../../parts/common'
import { Icon } from '../../parts/icon'
import { errorOf, errorText } from '../../semconv/error'
import { settings } from '../../server'
import { around, ServiceLink, serviceName } from '../../service/link'
import { attributeLimits } from '../../tenants'
import { extent } from '../bar'
import { focusSpans } from '../focus'
import { FLAG, has, queueTime, type Attribute, type SpanDetails, type TraceData } from '../model'
import type { Entry } from '../outline/tree'
import { isRun } from '../rows'
import { skewOf } from '../skew'
import type { TraceState } from '../state'
import { operationKey } from '../typical'
import { Attributes, type Display } from './attributes'
import { Messages } from './conversation'
import { externalLinks } from './external'
import { modelFacts, readConversation } from './gen-ai'
import { LinkedFrom, Links } from './links'
import { Phrase, usePhrase } from './marked'
import { Text } from './value'

/** Shows values as they were sent. */
const raw = signal(false)

/** What a run of equal siblings means. */
const runText = (trace: TraceData, row: number): string => {
  const { count, total } = extent(trace, row)
  return `${count} equal calls under one parent take ${duration(total)} together. One call for all of them is usually faster.`
}

/** What is odd about the span's place in the tree or its times. Nothing is corrected. */
function hints(trace: TraceData, index: number): string[] {
  const skewed = has(trace, index, FLAG.skew)
  const skew = skewOf(trace, index)
  return [
    has(trace, index, FLAG.orphan) &&
      'Its parent is not part of this trace: not received yet, dropped, not sampled, or hidden by an access policy.',
    has(trace, index, FLAG.cycle) && 'It is its own ancestor. The tree is cut here.',
    skewed &&
      `Clock skew: it starts ${duration(Math.abs(skew))} ${skew < 0 ? 'before its parent' : 'after the call that it serves has ended'}. Times are shown as they were sent.`,
    has(trace, index, FLAG.writer) && 'It only writes the response. The error began in another span.',
    !skewed &&
      !has(trace, index, FLAG.queued) &&
      has(trace, index, FLAG.outside) &&
      'It runs outside of its parent: it is asynchronous, or the clocks of two hosts differ. Times are shown as they were sent.',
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
    ['Self time', duration(trace.self[index] ?? 0)],
    ['Start offset', duration(trace.start[index] ?? 0)],
    ['Kind', details.kind],
  ]
  if (has(trace, index, FLAG.queued)) facts.push(['Queue time', duration(queueTime(trace, index))])
  if (typical)
    facts.push(
      ['Typical duration (median)', duration(typical.median)],
      ['95 % below', duration(typical.high)],
    )
  return <FactList facts={facts} />
}

function FactList({ facts }: { facts: [name: string, value: string][] }): VNode {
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

/** The conversation, events and attributes of a span. What the conversation shows is not repeated. */
function Contents({ details, display }: { details: SpanDetails; display: Display }): VNode {
  const { messages, used } = useMemo(
    () => readConversation(display.raw ? { attributes: [], events: [] } : details),
    [details.attributes, details.events, display.raw],
  )
  const unused = (list: Attribute[]): Attribute[] => list.filter((item) => !used.has(item))
  const events = details.events.filter((event) => !used.has(event))
  return (
    <>
      {messages.length > 0 && (
        <Messages messages={messages} facts={modelFacts(details.attributes)} display={display} />
      )}
      {events.length > 0 && (
        <section>
          <h3>Events</h3>
          {events.map((event, i) => (
            <details class="event" open={event.name === 'exception'} key={i}>
              <summary>
                {event.name || 'unnamed'} <span class="muted">after {duration(event.at)}</span>
              </summary>
              <Attributes list={unused(event.attributes)} scope="event" display={display} />
            </details>
          ))}
        </section>
      )}
      <Attributes title="Attributes" list={unused(details.attributes)} scope="span" display={display} />
      <Attributes title="Resource" list={details.resource} scope="resource" display={display} />
      <Attributes title="Instrumentation scope" list={details.scope} display={display} />
    </>
  )
}

function failureOf(details: SpanDetails): string {
  const error = errorOf(details)
  const text = shortened(errorText(error))
  const status = details.statusMessage
  // A status message may be longer than what is shown of an exception, or say something else.
  if (status && status.includes(error.message))
    return status.includes(error.type) ? status : `${error.type}: ${status}`
  if (status) return `${text} (${status})`
  return text || (error.code ? `Failed with ${error.code}` : 'Failed, without a message')
}

function Span(props: { state: TraceState; trace: TraceData; details: SpanDetails; display: Display }): VNode {
  const { state, trace, details, display } = props
  const external = settings.value ? externalLinks(settings.value, details, trace.startMs) : []
  const linkedFrom = !state.file.value && <LinkedFrom trace={trace} details={details} />
  return (
    <>
      <header class={serviceClass(details.service)}>
        <Toggle on={raw.value} onChange={(on) => (raw.value = on)} title="Show values as they were sent">
          Raw
        </Toggle>
        <p>
          {state.file.value ? (
            <>
              <span class="dot" /> {serviceName(details.service)}
            </>
          ) : (
            <ServiceLink service={details.service} params={around(trace.startMs)} />
          )}
        </p>
        <h2>{details.name || 'unnamed'}</h2>
        {details.status === 'error' && (
          <p class="error-text">
            <Icon name="alert" /> <Text text={failureOf(details)} />
          </p>
        )}
      </header>
      {isRun(state.active.value) && <p class="hint">{runText(trace, state.active.value)}</p>}
      {state.outlined.value.includes(details.index) && (
        <p class="hint">
          Your access policy hides this span: only its name, times, status and allowed attributes are shown.
        </p>
      )}
      {Boolean(details.omitted) && (
        <p class="hint">
          This span is too large: {details.omitted} of its attributes, events and links are left out.
        </p>
      )}
      {hints(trace, details.index).map((hint) => (
        <p class="hint" key={hint}>
          {hint}
        </p>
      ))}
      <Facts state={state} trace={trace} details={details} />
      {external.length > 0 && (
        <p class="external" role="group" aria-label="Logs and dashboards">
          {external.map(({ name, url }, i) => (
            <a key={i} class="button" href={url} target="_blank" rel="noopener noreferrer">
              {name} <span aria-hidden="true">↗</span>
            </a>
          ))}
        </p>
      )}
      <Links {...props} />
      {details.kind === 'producer' && linkedFrom}
      <Contents details={details} display={display} />
      {details.kind !== 'producer' && linkedFrom}
      <section class="ids muted">
        Span {details.id} <CopyButton text={() => details.id} label="Copy span ID" />
        <br />
        Starts {timestamp(trace.startMs + (trace.start[details.index] ?? 0) / 1e6)}
      </section>
    </>
  )
}

/** A row of an outline that has no details, or none yet. */
function Placeholder({ entry }: { entry: Entry }): VNode {
  if (entry.kind === 'more') return <p class="muted">Click this row or press Enter to load the next spans.</p>
  if (entry.kind === 'span')
    return entry.row.missing ? (
      <p class="hint">
        Span {entry.row.spanId} is not part of this trace: not received yet, dropped, not sampled, or hidden
        by an access policy.
      </p>
    ) : (
      <p class="muted">Loading…</p>
    )
  const { row } = entry
  const total = Number(row.durationNanos)
  return (
    <>
      <header class={serviceClass(row.service)}>
        <p>
          <span class="dot" /> {row.service || 'no service name'}
        </p>
        <h2>{row.name || 'unnamed'}</h2>
      </header>
      <p class="hint">
        {count(row.spanCount, 'span')} with this name under one parent. Unfold the row to list them.
      </p>
      <FactList
        facts={[
          ['Together', duration(total)],
          ['Average', duration(total / row.spanCount)],
          ['Shortest', duration(Number(row.minDurationNanos))],
          ['Longest', duration(Number(row.maxDurationNanos))],
          ['Failed', row.errorCount.toLocaleString('en')],
          ['Spans below them', row.descendantCount.toLocaleString('en')],
        ]}
      />
    </>
  )
}

/** Everything about one span, beside the tree, so that rows stay where they are. */
export function Side({ state }: { state: TraceState }): VNode {
  const details = state.details.value
  const trace = state.trace.value
  const outline = state.outline.value
  const entry = outline?.active()
  const display: Display = {
    raw: raw.value,
    limits: attributeLimits.value,
    extend: (item) => outline?.extend(item),
  }
  const phrase = usePhrase(state)
  const panel = useRef<HTMLElement>(null)
  // A prompt ends with its new messages. Only the panel scrolls: on a phone the page could, too.
  useEffect(() => {
    const [element, mark] = [
      panel.current,
      Array.from(panel.current?.querySelectorAll('.messages mark') ?? []).at(-1),
    ]
    if (element && mark)
      element.scrollTop +=
        mark.getBoundingClientRect().top - element.getBoundingClientRect().top - element.clientHeight / 2
  }, [phrase, details?.id])
  return (
    <aside
      ref={panel}
      class="side"
      id="span-details"
      tabIndex={0}
      aria-label="Span"
      onKeyDown={(event) => event.key === 'Escape' && focusSpans()}
    >
      {!details && entry && <Placeholder entry={entry} />}
      {details && trace && (
        <Phrase.Provider value={phrase}>
          <Span
            key={entry ?? `${trace.id} ${details.index}`}
            state={state}
            trace={trace}
            details={details}
            display={display}
          />
        </Phrase.Provider>
      )}
    </aside>
  )
}
