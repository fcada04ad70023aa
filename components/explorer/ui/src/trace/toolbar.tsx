import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { count } from '../format'
import { IconButton, Toggle } from '../parts/common'
import { Icon } from '../parts/icon'
import { FLAG } from './model'
import { foldLevel, rowSpan } from './rows'
import type { TraceState } from './state'
import { loadTypical } from './typical'

function Find({ state }: { state: TraceState }): VNode {
  const text = useSignal('')
  useEffect(() => {
    const timer = setTimeout(() => void state.find(text.value.trim()), 120)
    return () => clearTimeout(timer)
  }, [text.value, state.trace.value])
  const matches = state.matches.value
  const place = matches?.indexOf(rowSpan(state.active.value)) ?? -1
  return (
    <div class="find">
      <Icon name="search" />
      <input
        type="search"
        placeholder="Find in this trace"
        aria-label="Find in this trace"
        value={text.value}
        onInput={(event) => (text.value = event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key === 'Enter') state.nextMatch(event.shiftKey ? -1 : 1)
        }}
      />
      {matches && (
        <>
          <span class="muted" role="status">
            {matches.length === 0 ? 'none' : `${place < 0 ? '' : `${place + 1} of `}${matches.length}`}
          </span>
          <IconButton
            icon="previous"
            label="Previous match"
            disabled={matches.length === 0}
            onClick={() => state.nextMatch(-1)}
          />
          <IconButton
            icon="next"
            label="Next match"
            disabled={matches.length === 0}
            onClick={() => state.nextMatch(1)}
          />
        </>
      )}
    </div>
  )
}

/** What stands beside the details of a span. */
export type Panel = 'tree' | 'operations' | 'comparison'

/** What can be done with the tree. */
export function Toolbar(props: { state: TraceState; panel: Panel; onPanel: (panel: Panel) => void }): VNode {
  const { state, panel, onPanel } = props
  const isTree = panel === 'tree'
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
    <div class="toolbar" role="toolbar" aria-label="Tree">
      <Find state={state} />
      <Toggle
        on={panel === 'operations'}
        onChange={(on) => onPanel(on ? 'operations' : 'tree')}
        title="Counts and times by operation"
      >
        Operations
      </Toggle>
      <Toggle
        on={panel === 'comparison'}
        onChange={(on) => onPanel(on ? 'comparison' : 'tree')}
        title="What differs from a usual trace, or from any other"
      >
        Compare
      </Toggle>
      {isTree && (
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
        </>
      )}
      <Toggle
        on={state.typical.value !== null}
        onChange={typical}
        title="Compares with the same operations in the hour around this trace"
      >
        Typical
      </Toggle>
      {isTree && (
        <>
          <button
            type="button"
            class="quiet"
            onClick={() => trace && (state.folds.value = foldLevel(trace, state.folds.value, 'fold'))}
          >
            Fold a level
          </button>
          <button
            type="button"
            class="quiet"
            onClick={() => trace && (state.folds.value = foldLevel(trace, state.folds.value, 'open'))}
          >
            Unfold
          </button>
        </>
      )}
      {isTree && (
        <span class="zoom">
          <IconButton icon="zoomIn" label="Zoom in on this span" onClick={() => state.zoom('in')} />
          <IconButton icon="zoomOut" label="Zoom out" onClick={() => state.zoom('out')} />
          {trace && state.window.value.to - state.window.value.from < trace.duration && (
            <button type="button" class="quiet" onClick={() => state.zoom('all')}>
              Whole time
            </button>
          )}
        </span>
      )}
      {failure.value && (
        <span class="error-text" role="alert">
          {failure.value}
        </span>
      )}
    </div>
  )
}
