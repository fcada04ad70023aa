import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import { explain } from '../../api/http'
import { count, duration, percent } from '../../format'
import { Failure, serviceClass } from '../../parts/common'
import { Elided } from '../../parts/elided'
import { useLoad } from '../../parts/load'
import { change, route } from '../../route'
import { quote } from '../../traceql'
import type { TraceState } from '../state'
import type { Row } from './api'
import { findSpans } from './find'
import { addsUp, addUp, complete, loadSums, timeOf, type Total } from './operations'
import type { Outline } from './outline'
import './outline.css'

export { Outline } from './outline'

interface Props {
  state: TraceState
  outline: Outline
}

interface Listed {
  /** A `ref` or an ID. */
  span: string
  service: string
  name: string
  time: number
}

const listed = ({ ref, service, name, durationNanos }: Row): Listed => ({
  span: ref,
  service,
  name,
  time: Number(durationNanos),
})

const some = (shown: number, all: number): string =>
  `${shown < all ? `${shown} of ` : ''}${all.toLocaleString('en')}`

function Column(props: { title: string; note: string; children: ComponentChildren }): VNode {
  const { title, note } = props
  return (
    <section aria-label={title}>
      <h2>
        {title} <span class="muted">{note} </span>
      </h2>
      <ul tabIndex={0}>{props.children}</ul>
    </section>
  )
}

/** A list is one stop of the Tab key; the arrow keys move within it. */
function moveFocus(event: KeyboardEvent): void {
  const list = (event.target as HTMLElement).closest('ul')
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
  const buttons = Array.from(list?.querySelectorAll('button') ?? [])
  if (!step || buttons.length === 0) return
  event.preventDefault()
  buttons[buttons.indexOf(event.target as HTMLButtonElement) + step]?.focus()
}

function SpanList(props: Props & { title: string; spans: Listed[]; all: number }): VNode {
  const { state, outline, title, spans, all } = props
  const active = state.trace.value && outline.active()
  const row = active?.kind === 'span' ? active.row : undefined
  const show = (span: string): void => {
    state.panel.value = 'waterfall'
    void outline.reveal(span)
  }
  return (
    <Column title={title} note={some(spans.length, all)}>
      {spans.map(({ span, service, name, time }, i) => (
        <li key={i} class={serviceClass(service)}>
          <button
            type="button"
            tabIndex={-1}
            title={`${service}: ${name}`}
            aria-current={span === row?.ref || span === row?.spanId}
            onClick={() => show(span)}
          >
            <span class="dot" /> <Elided text={name || 'unnamed'} />{' '}
            <span class="muted">{duration(time)}</span>
          </button>
        </li>
      ))}
    </Column>
  )
}

/** The critical path and the durations, added up by operation. A row leads to its longest span. */
function Operations({ state, outline }: Props): VNode {
  const { summary } = outline
  const own = useMemo(() => {
    const critical = addUp(summary.criticalPath, summary.criticalPathCount, (row) => row.criticalNanos)
    const longest = addUp(summary.slowestSpans, summary.spanCount, (row) => row.durationNanos)
    const trace = state.trace.peek()
    const root = (trace?.roots === 1 && trace.length[0]) || Number(summary.durationNanos)
    return { critical, longest, path: critical.isWhole ? timeOf(critical.list) : root }
  }, [])
  // Without an answer, the summary's lists stay.
  const sums = useLoad(own.longest.isWhole ? null : 'sums', async (signal) => {
    const [times = [], durations = [], counts = []] = await loadSums(summary, signal)
    return {
      ...own,
      ...(addsUp(times, own.path) && { critical: complete(own.critical, times, counts) }),
      ...(addsUp(counts, summary.spanCount) && { longest: complete(own.longest, durations, counts) }),
    }
  })
  const { critical, longest, path } = sums.data ?? own
  const show = ({ example, service, name }: Total): void => {
    state.panel.value = 'waterfall'
    if (example) return void outline.reveal(example)
    state.wantsLongest = true
    state.searched.value = state.findText.value = `service=${quote(service)} name=${quote(name)}`
  }
  const rows = (totals: Total[], text: (time: number) => string): VNode[] =>
    totals.map((total) => (
      <li key={`${total.service} ${total.name}`} class={serviceClass(total.service)}>
        <button
          type="button"
          tabIndex={-1}
          title={`${total.service}: ${total.name}, ${duration(total.time)}`}
          onClick={() => show(total)}
        >
          <span class="dot" /> <Elided text={total.name || 'unnamed'} />{' '}
          {(total.count ?? 1) > 1 && <span class="times">×{total.count?.toLocaleString('en')} </span>}
          <span class="muted">{text(total.time)}</span>
        </button>
      </li>
    ))
  const rest = 1 - timeOf(critical.list) / path
  return (
    <>
      <Column title="Critical path" note="by operation">
        {rows(critical.list, (time) => percent(time / path))}
        {rest > 0.005 && (
          <li class="rest">
            {critical.isWhole ? 'Other operations' : 'Shorter spans'}{' '}
            <span class="muted">{percent(rest)}</span>
          </li>
        )}
      </Column>
      <Column
        title="Slowest spans"
        note={longest.isWhole ? 'sums by operation' : `the ${summary.slowestSpans.length} longest, added up`}
      >
        {rows(longest.list, duration)}
      </Column>
    </>
  )
}

function Matches({ state, outline, text }: Props & { text: string }): VNode {
  const found = useLoad(text, (signal) => findSpans(outline.summary, text, signal))
  const spans = found.loading || found.error ? undefined : found.data?.spans
  useEffect(() => {
    outline.matches = (spans ?? []).map(({ id }) => id)
    // The address of an example from the causes.
    if (spans && state.wantsLongest) {
      state.wantsLongest = false
      const [longest] = spans.toSorted((a, b) => b.duration - a.duration)
      if (longest) void outline.reveal(longest.id)
    }
    return () => void (outline.matches = [])
  }, [spans])
  if (!spans)
    return (
      <section aria-label="Matches">
        <h2>Matches</h2>
        {found.loading ? <p class="muted">Searching…</p> : <p role="alert">{explain(found.error)}</p>}
      </section>
    )
  const rows = spans.map(({ id, service, name, duration: time }) => ({ span: id, service, name, time }))
  return (
    <SpanList state={state} outline={outline} title="Matches" spans={rows} all={found.data?.count ?? 0} />
  )
}

function Notices({ state, outline }: Props): VNode {
  const added = outline.spanCount.value - outline.summary.spanCount
  const failure = outline.failure.value
  return (
    <>
      {added !== 0 && (
        <p class="notice" role="status">
          {added > 0
            ? `This trace has grown by ${count(added, 'span')} since it was opened.`
            : `This trace has ${count(-added, 'span')} fewer than when it was opened.`}{' '}
          <button type="button" class="link" onClick={() => void state.load()}>
            Reload
          </button>
        </p>
      )}
      {outline.partial.value && (
        <p class="notice" role="status">
          <b>Partial result: rows may be missing.</b> {outline.partial.value}
        </p>
      )}
      {failure && <Failure error={failure.error} retry={failure.retry} />}
    </>
  )
}

/** What the server has found in the whole trace. Each span leads to its place in the tree. */
export function Lists(props: Props): VNode {
  const { summary } = props.outline
  const text = props.state.searched.value
  return (
    <div class="outline">
      <p class="muted">
        {route.value.params['load'] === 'outline' ? 'Spans' : 'This trace is large: spans'} are loaded as you
        unfold them.{' '}
        <button type="button" class="link" onClick={() => change({ load: 'all' })}>
          Load all spans
        </button>{' '}
        for the flame graph, the operations and comparisons.
      </p>
      <div class="lists" onKeyDown={moveFocus}>
        {text && <Matches {...props} text={text} />}
        {summary.errorCount > 0 && (
          <SpanList
            {...props}
            title="Errors"
            spans={summary.errorSpans.map(listed)}
            all={summary.errorCount}
          />
        )}
        <Operations {...props} />
        <Column title="Services" note={some(summary.services.length, summary.serviceCount)}>
          {summary.services.map(({ service, spanCount, errorCount }) => (
            <li key={service} class={serviceClass(service)}>
              <span class="dot" /> <Elided text={service || 'no service name'} />
              <span class="muted">
                {errorCount > 0 && <span class="error-text">{count(errorCount, 'error')}, </span>}
                {count(spanCount, 'span')}
              </span>
            </li>
          ))}
        </Column>
        {summary.modelCount > 0 && (
          <Column title="Tokens by model" note={some(summary.models.length, summary.modelCount)}>
            {summary.models.map(({ model, inputTokens, outputTokens }) => (
              <li key={model}>
                <Elided text={model || 'unknown model'} />
                <span class="muted">
                  {inputTokens.toLocaleString('en')} in, {outputTokens.toLocaleString('en')} out
                </span>
              </li>
            ))}
          </Column>
        )}
      </div>
      <Notices {...props} />
    </div>
  )
}
