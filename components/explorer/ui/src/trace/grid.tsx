import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { count, duration } from '../format'
import { serviceClass } from '../parts/common'
import { Elided, splitPackage } from '../parts/elided'
import { Icon } from '../parts/icon'
import { linearTicks } from '../parts/ticks'
import { absence } from '../tenants'
import { Bar } from './bar'
import { Divider, useShare } from './divider'
import { focusDetails, useFocus } from './focus'
import { FLAG, has, type TraceData } from './model'
import { calleeOf } from './operations'
import { isRun, rowSpan, runOf, shownSpan } from './rows'
import { skewOf } from './skew'
import type { TraceState } from './state'
import { isSlow, operationKey } from './typical'

export const ROW = 24
const SPARE = 6
/** Deeper levels are not indented further; a number tells the level. */
const LEVELS = 14

const isExpandable = (state: TraceState, trace: TraceData, row: number): boolean =>
  isRun(row) || (trace.end[row] ?? 0) > row + 1 || state.folds.value.folded.has(row)

/** A row of an outline that stands for spans that have not been loaded. */
const isGap = (trace: TraceData, row: number): boolean =>
  /^(more|loading)$/.test(trace.notes?.[row]?.kind ?? '')

/** The members of a run that are compared. */
const RUN_TARGETS = 100

/** Whom a row calls. For a run, the beginning that its targets share. */
function targetOf(targets: Map<number, string>, trace: TraceData, row: number): string {
  const first = rowSpan(row)
  const whole = targets.get(first) ?? ''
  let shared = whole
  for (let i = isRun(row) ? Math.min(trace.run[first] ?? 0, RUN_TARGETS) - 1 : 0; i > 0; i--)
    while (shared && !targets.get(first + i)?.startsWith(shared)) shared = shared.replace(/[^/ ]*[/ ]?$/, '')
  return shared && shared !== whole ? `${shared}…` : shared
}

/** The status code of a row. A run has one if its members agree. */
function codeOf(codes: Map<number, string>, trace: TraceData, row: number): string | undefined {
  const first = rowSpan(row)
  const code = codes.get(first)
  if (code && isRun(row))
    for (let i = 1; i < (trace.run[first] ?? 0); i++) if (codes.get(first + i) !== code) return undefined
  return code
}

function Name({ trace, row, state }: { trace: TraceData; row: number; state: TraceState }): VNode {
  const index = rowSpan(row)
  const depth = state.levels.value[index] ?? 0
  const service = trace.services[trace.service[index] ?? 0] ?? ''
  const name = trace.strings[trace.name[index] ?? 0] ?? ''
  const [rpcPackage, ownName] = splitPackage(name)
  const note = trace.notes?.[index]
  const folded = isRun(row) || state.folds.value.folded.has(index)
  const openRun = !isRun(row) && (trace.run[index] ?? 0) > 0 && state.folds.value.openRuns.has(index)
  const typical = state.typical.value?.get(operationKey(service, name))
  const slow = typical && isSlow(trace.length[index] ?? 0, typical)
  const target =
    targetOf(state.targets.value, trace, row) ||
    (/^(HTTP )?[A-Z]+$/.test(name) ? trace.services[calleeOf(trace, index)] : '')
  const code = codeOf(state.codes.value, trace, row)
  if (note && isGap(trace, row))
    return (
      <div class="name gap" role="gridcell" style={{ '--level': Math.min(depth, LEVELS) }}>
        <span class="fold" />
        {note.kind === 'loading' ? 'Loading…' : 'Show more'}
        {note.kind === 'more' &&
          note.count > 0 &&
          ` (${note.count.toLocaleString('en')}${note.isLeast ? ' or more' : ''} not loaded)`}
      </div>
    )
  return (
    <div
      class={`name ${serviceClass(service)}`}
      role="gridcell"
      style={{ '--level': Math.min(depth, LEVELS) }}
    >
      {depth > LEVELS && <span class="level muted">{depth}</span>}
      {isExpandable(state, trace, row) || openRun ? (
        <span
          class="fold"
          onClick={(event) => {
            event.stopPropagation()
            if (openRun) state.closeRun(index)
            else state.toggle(row)
          }}
        >
          <Icon name={folded ? 'chevronRight' : 'chevronDown'} />
        </span>
      ) : (
        <span class="fold" />
      )}
      <span class="dot" />
      {has(trace, index, FLAG.error) && <Icon name="alert" label="failed" />}
      {isRun(row) && <b class="times">×{trace.run[index]}</b>}
      {note?.kind === 'group' && <b class="times">×{note.count.toLocaleString('en')}</b>}
      <span class="label" title={`${service}: ${name}${target ? ` → ${target}` : ''}`}>
        {rpcPackage && <span class="package">{rpcPackage}</span>}
        <Elided text={note?.kind === 'missing' ? `${absence()} parent` : ownName || 'unnamed'} />{' '}
        {target && <span class="target">→ {target} </span>}
        <span class="muted">{target ? `from ${service}` : service}</span>
      </span>
      {code && (
        <span class={`status-code ${has(trace, index, FLAG.error) ? 'error-text' : 'muted'}`} title={code}>
          {code.replace(/^HTTP | status/, '')}
        </span>
      )}
      {note && folded && note.errors > 0 && (
        <span class="below error-text">{count(note.errors, 'error')}</span>
      )}
      {note && folded && note.below > 0 && (
        <span class="below muted" title={`${count(note.below, 'span')} below`}>
          +{note.below.toLocaleString('en')}
        </span>
      )}
      {has(trace, index, FLAG.linked) && <Icon name="link" label="has span links" />}
      {has(trace, index, FLAG.skew) && (
        <span class="badge" title={`Clock skew of at least ${duration(Math.abs(skewOf(trace, index)))}`}>
          clock skew
        </span>
      )}
      {slow && (
        <span class="badge" title={`95 % of them take less than ${duration(typical.high)}`}>
          slow
        </span>
      )}
    </div>
  )
}

function Row({ state, trace, place }: { state: TraceState; trace: TraceData; place: number }): VNode | null {
  const row = state.rows.value[place]
  if (row === undefined) return null
  const index = rowSpan(row)
  const expandable = isExpandable(state, trace, row)
  const gap = isGap(trace, row)
  const matched = state.matches.value?.includes(index)
  return (
    <div
      id={`row${row}`}
      role="row"
      class={`row ${state.active.value === row ? 'active' : ''} ${matched ? 'match' : ''}`}
      style={{ top: `${place * ROW}px` }}
      aria-rowindex={place + 2}
      aria-level={(state.levels.value[index] ?? 0) + 1}
      aria-selected={state.active.value === row}
      {...(expandable ? { 'aria-expanded': !isRun(row) && !state.folds.value.folded.has(index) } : {})}
      onClick={() => {
        state.select(row)
        if (gap) state.toggle(row)
      }}
      onDblClick={() => expandable && state.toggle(row)}
    >
      <Name trace={trace} row={row} state={state} />
      <div role="gridcell" class="time">
        {!gap && <Bar trace={trace} row={row} window={state.window.value} />}
      </div>
    </div>
  )
}

/** Time marks above the bars. */
function Axis({ state }: { state: TraceState }): VNode {
  const { from, to } = state.window.value
  return (
    <div class="axis">
      {linearTicks(from, from + (to - from) * 0.85, 4).map((at) => (
        <span style={{ left: `${((at - from) / (to - from)) * 100}%` }}>{duration(at)}</span>
      ))}
    </div>
  )
}

function onKey(state: TraceState, page: number, event: KeyboardEvent): boolean {
  const trace = state.trace.value
  const rows = state.rows.value
  if (!trace || event.ctrlKey || event.metaKey || event.altKey) return false
  const place = rows.indexOf(state.active.value)
  const row = rows[place] ?? 0
  const index = rowSpan(row)
  const gap = isGap(trace, row)
  const expandable = isExpandable(state, trace, row)
  const open = expandable && !isRun(row) && !state.folds.value.folded.has(index)
  const move = (to: number) => {
    state.select(rows[Math.max(0, Math.min(rows.length - 1, to))] ?? 0)
    state.shown.value++
  }
  const actions: Record<string, () => void> = {
    ArrowDown: () => move(place + 1),
    ArrowUp: () => move(place - 1),
    PageDown: () => move(place + page),
    PageUp: () => move(place - page),
    Home: () => move(0),
    End: () => move(rows.length - 1),
    ArrowRight: () => (gap || (expandable && !open) ? state.toggle(row) : move(place + 1)),
    ArrowLeft: () => {
      const first = isRun(row) ? -1 : runOf(trace, index)
      if (open) state.toggle(row)
      else if (first >= 0) state.closeRun(first)
      else if ((trace.parent[index] ?? -1) >= 0)
        move(rows.indexOf(shownSpan(trace, state.folds.value, trace.parent[index] ?? 0)))
    },
    Enter: () => (gap ? state.toggle(row) : focusDetails()),
    n: () => state.nextMatch(1),
    p: () => state.nextMatch(-1),
    e: () => state.nextError(),
    '+': () => state.zoom('in'),
    '-': () => state.zoom('out'),
    '0': () => state.zoom('all'),
  }
  const action = actions[event.key === '=' ? '+' : event.key]
  action?.()
  return action !== undefined
}

/** The tree beside its bars. Only rows in sight are in the page, and the active one for screen readers. */
export function Grid({ state }: { state: TraceState }): VNode {
  const scroller = useRef<HTMLDivElement>(null)
  const top = useSignal(0)
  const height = useSignal(600)
  const names = useShare('vivace.names.width', innerWidth <= 900 ? 55 : 45)
  const trace = state.trace.value
  const rows = state.rows.value

  useEffect(() => {
    const element = scroller.current
    if (!element) return
    const observer = new ResizeObserver(() => (height.value = element.clientHeight))
    observer.observe(element)
    return () => observer.disconnect()
  }, [])

  useFocus(scroller, state.outline.value ?? trace)

  const shown = state.shown.value
  useEffect(() => {
    const element = scroller.current
    const place = state.rows.peek().indexOf(state.active.peek())
    if (!element || place < 0) return
    const y = place * ROW
    if (y < element.scrollTop || y + 2 * ROW > element.scrollTop + element.clientHeight - ROW) {
      element.scrollTop = Math.max(0, y - element.clientHeight / 3)
    }
  }, [shown])

  if (!trace) return <div />
  const first = Math.max(0, Math.floor(top.value / ROW) - SPARE)
  const last = Math.min(rows.length, Math.ceil((top.value + height.value) / ROW) + SPARE)
  const places = Array.from({ length: Math.max(0, last - first) }, (_, i) => first + i)
  const active = rows.indexOf(state.active.value)
  if (active >= 0 && (active < first || active >= last)) places.push(active)
  const key = (event: KeyboardEvent) => {
    if (onKey(state, Math.floor(height.value / ROW) - 2, event)) event.preventDefault()
  }
  return (
    <div
      ref={scroller}
      id="spans"
      class="grid"
      style={{ '--names': `${names.percent}%`, '--height': `${height.value}px` }}
      role="treegrid"
      aria-label="Spans"
      tabIndex={0}
      aria-rowcount={rows.length + 1}
      aria-activedescendant={`row${state.active.value}`}
      onScroll={(event) => (top.value = event.currentTarget.scrollTop)}
      onKeyDown={key}
    >
      <div role="row" class="grid-head" aria-rowindex={1}>
        <div role="columnheader">
          <span>Operation and service</span>
          <Divider label="Width of the names" share={names} side="left" within=".grid-head" />
        </div>
        <div role="columnheader" aria-label="Time">
          <Axis state={state} />
        </div>
      </div>
      <div role="rowgroup" class="rows" style={{ height: `${rows.length * ROW}px` }}>
        {places.map((place) => (
          <Row key={rows[place]} state={state} trace={trace} place={place} />
        ))}
      </div>
    </div>
  )
}
