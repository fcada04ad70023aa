import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { count } from '../format'
import { IconButton, Toggle } from '../parts/common'
import { Icon } from '../parts/icon'
import { FLAG } from './model'
import { foldLevel, rowSpan } from './rows'
import type { Panel, TraceState } from './state'
import { loadTypical } from './typical'

function Find({ state }: { state: TraceState }): VNode {
  const timer = useRef(0)
  useEffect(() => () => clearTimeout(timer.current), [])
  const matches = state.matches.value
  const found =
    state.panel.value === 'conversation'
      ? state.finder.value
      : matches && {
          count: matches.length,
          place: matches.indexOf(rowSpan(state.active.value)),
          isPartial: false,
        }
  // In an outline it takes a search, which waits for Enter.
  const remote = state.findsRemotely.value
  return (
    <div class="find">
      <Icon name="search" />
      <input
        type="search"
        placeholder={remote ? 'Find, then press Enter' : 'Find in this trace'}
        aria-label="Find in this trace"
        title="Text, or conditions such as duration > 2s or key=value"
        value={state.findText.value}
        onInput={(event) => {
          state.findText.value = event.currentTarget.value
          clearTimeout(timer.current)
          if (!remote) timer.current = window.setTimeout(() => void state.find(), 120)
          else if (state.findText.value === '') state.searched.value = ''
        }}
        onKeyDown={(event) => {
          if (event.key !== 'Enter') return
          const text = state.findText.value.trim()
          if (remote && text !== state.searched.value) state.searched.value = text
          else state.nextMatch(event.shiftKey ? -1 : 1)
        }}
      />
      {found && (
        <>
          <span class="muted" role="status">
            {found.place >= 0 && `${found.place + 1} of `}
            {found.count || 'none'}
            {found.isPartial && ' so far'}
          </span>
          <IconButton
            icon="previous"
            label="Previous match"
            disabled={found.count === 0}
            onClick={() => state.nextMatch(-1)}
          />
          <IconButton
            icon="next"
            label="Next match"
            disabled={found.count === 0}
            onClick={() => state.nextMatch(1)}
          />
        </>
      )}
    </div>
  )
}

const PANELS: [panel: Panel, title: string, hint: string][] = [
  ['waterfall', 'Waterfall', 'Spans over time'],
  ['flame', 'Flame graph', 'Time by call path'],
  ['operations', 'Operations', 'Counts and times by operation'],
  ['comparison', 'Compare', 'What differs from a typical trace, or from any other'],
  ['conversation', 'Conversation', 'The calls to language models, with each message once'],
]

/** What can be done with the tree. */
export function Toolbar({ state }: { state: TraceState }): VNode {
  const isTree = state.panel.value === 'waterfall'
  const whole = state.outline.value === null
  const offered: Record<Panel, boolean> = {
    waterfall: true,
    flame: whole,
    operations: whole,
    // The server compares traces, and does not have that of a file.
    comparison: whole && !state.file.value,
    conversation: Boolean(state.callCount.value),
  }
  const failure = useSignal('')
  const trace = state.trace.value
  const errors = trace?.errors ?? 0
  const typical = async (on: boolean) => {
    failure.value = ''
    state.typical.value = null
    if (!on || !trace) return
    try {
      state.typical.value = await loadTypical(trace, new AbortController().signal)
    } catch (error) {
      failure.value = error instanceof Error ? error.message : String(error)
    }
  }
  return (
    <div class="toolbar" role="toolbar" aria-label="Trace">
      <div class="segments">
        {PANELS.filter(([panel]) => offered[panel]).map(([panel, title, hint]) => (
          <Toggle
            key={panel}
            on={state.panel.value === panel}
            onChange={(on) => (state.panel.value = on ? panel : 'waterfall')}
            title={hint}
          >
            {title}
          </Toggle>
        ))}
      </div>
      <Find state={state} />
      {isTree && whole && (
        <>
          {errors > 0 && (
            <Toggle
              on={state.only.value === FLAG.error}
              onChange={(on) => state.showOnly(on ? FLAG.error : null)}
              title="Only failed spans and what is above them"
            >
              <Icon name="alert" /> {count(errors, 'error')}
            </Toggle>
          )}
          <Toggle
            on={state.only.value === FLAG.critical}
            onChange={(on) => state.showOnly(on ? FLAG.critical : null)}
            title="Only spans that the trace waited for. Between siblings this is a guess: traces do not record who waited for whom."
          >
            Critical path
          </Toggle>
          {trace?.flags.some((flags) => flags & FLAG.wrapper) && (
            <Toggle
              on={state.folds.value.unwrapped}
              onChange={(on) => state.hideWrappers(on)}
              title="Hides internal spans that have children, no error and hardly any self time, such as middleware"
            >
              Hide wrappers
            </Toggle>
          )}
        </>
      )}
      <Toggle
        on={state.typical.value !== null}
        onChange={typical}
        title="Compares each span with the same operation in the hour around this trace"
      >
        Typical durations
      </Toggle>
      {isTree && whole && (
        <>
          <button
            type="button"
            class="quiet"
            aria-label="Collapse a level"
            title="Collapse a level"
            onClick={() => trace && (state.folds.value = foldLevel(trace, state.folds.value, 'fold'))}
          >
            Collapse
          </button>
          <button
            type="button"
            class="quiet"
            onClick={() => trace && (state.folds.value = foldLevel(trace, state.folds.value, 'open'))}
          >
            Expand
          </button>
        </>
      )}
      {isTree && (
        <span class="zoom">
          <IconButton icon="zoomIn" label="Zoom in on this span" onClick={() => state.zoom('in')} />
          <IconButton icon="zoomOut" label="Zoom out" onClick={() => state.zoom('out')} />
          {trace && state.window.value.to - state.window.value.from < trace.duration && (
            <button type="button" class="quiet" onClick={() => state.zoom('all')}>
              Reset zoom
            </button>
          )}
        </span>
      )}
      {state.typical.value && (
        <span class="muted explanation">
          Span details and Operations now have the median and p95 of each operation in the hour around this
          trace. Spans above p95 are marked slow.
        </span>
      )}
      {(failure.value || state.findError.value) && (
        <span class="error-text" role="alert">
          {failure.value || state.findError.value}
        </span>
      )}
    </div>
  )
}
