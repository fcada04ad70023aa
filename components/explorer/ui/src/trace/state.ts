import { batch, computed, effect, signal } from '@preact/signals'
import { parseConditions } from '../condition'
import { fullTraceId } from '../ids'
import { change, go, link, parseRoute, route, type Params, type Route } from '../route'
import { distinguish } from '../service-colour'
import { restricted } from '../tenants'
import { TraceClient } from './client'
import type { TraceSummary } from './files/read'
import { unsupported } from './filter'
import { errorOrigin, FLAG, has, spanId, spanIndex, type SpanDetails, type TraceData } from './model'
import { openTrace } from './open'
import { calleeOf } from './operations'
import type { Outline } from './outline/outline'
import {
  isRun,
  keepFlagged,
  levelsOf,
  NO_FOLDS,
  reveal,
  rowSpan,
  shownSpan,
  visibleRows,
  type Folds,
} from './rows'
import type { Typical } from './typical'

export type Loading =
  | { state: 'loading' | 'ready' }
  /** `source` is the `sourceOf` the address for which there is no trace. */
  | { state: 'missing'; source: string }
  | { state: 'failed'; error: unknown; ofFile?: true }

/** What stands beside the details of a span. */
const PANELS = ['waterfall', 'flame', 'operations', 'comparison', 'conversation'] as const
export type Panel = (typeof PANELS)[number]

export interface OpenFile {
  name: string
  traces: TraceSummary[]
  warnings: string[]
}

/** The matches of a view that finds the text itself. */
export interface Finder {
  count: number
  /** Of the current match, or -1. */
  place: number
  /** There may be more in what is not loaded. */
  isPartial: boolean
  step: (direction: 1 | -1) => void
}

const ONLY: [name: string, flag: number][] = [
  ['errors', FLAG.error],
  ['critical', FLAG.critical],
]
/** Browsers limit how often a page may change its address. */
const ADDRESS_DELAY = 200

/** The part of an address that says which spans are loaded. */
export const sourceOf = ({ view, id, params }: Route): string =>
  JSON.stringify([view, id, params['part'], params['load'], params['file'], params['pick'], params['tenant']])

/** Everything that the trace view shows and changes. */
export class TraceState {
  /** Has the trace that is shown, or the one that is on its way. */
  client = new TraceClient()
  private busy = false
  /** Ends the requests for the trace that is shown. */
  private requests = new AbortController()
  /** The `sourceOf` the trace that is shown. */
  source = ''
  /** The file whose traces the worker has. */
  readonly file = signal<OpenFile | null>(null)
  readonly panel = signal<Panel>('waterfall')
  readonly findText = signal('')
  /** Why the text is not a valid condition. */
  readonly findError = signal('')
  readonly loading = signal<Loading>({ state: 'loading' })
  readonly trace = signal<TraceData | null>(null)
  /** Of a trace that is not loaded whole. It decides which rows `trace` has. */
  readonly outline = signal<Outline | null>(null)
  /** The find text that the server was asked for, in an outline. */
  readonly searched = signal('')
  readonly findsRemotely = computed(() => this.outline.value !== null && this.panel.value !== 'conversation')
  /** The address asks for the longest match of that search. */
  wantsLongest = false
  /** The calls to language models, in a trace that is loaded whole. */
  readonly calls = signal<Uint32Array | null>(null)
  readonly callCount = computed(() => this.outline.value?.summary.llmSpanCount ?? this.calls.value?.length)
  /** Whom client spans call. */
  readonly targets = signal(new Map<number, string>())
  /** The status codes of HTTP and RPC. */
  readonly codes = signal(new Map<number, string>())
  readonly finder = signal<Finder | null>(null)
  readonly folds = signal<Folds>(NO_FOLDS)
  readonly rows = computed(() =>
    this.trace.value ? visibleRows(this.trace.value, this.folds.value) : new Int32Array(),
  )
  readonly levels = computed(() =>
    this.trace.value ? levelsOf(this.trace.value, this.folds.value) : new Uint32Array(),
  )
  /** The row that the keyboard is at; a run's rows are negative. */
  readonly active = signal(0)
  readonly details = signal<SpanDetails | null>(null)
  /** The part of the time that is shown. */
  readonly window = signal({ from: 0, to: 1 })
  readonly matches = signal<Uint32Array | null>(null)
  /** Spans that the access policy hides, and of which the server has sent the outline. */
  readonly outlined = signal<Uint32Array>(new Uint32Array())
  readonly typical = signal<Map<string, Typical> | null>(null)
  /** The flag that shown spans have, if only some are shown. */
  readonly only = signal<number | null>(null)
  /** Asks the grid to scroll to the active row. */
  readonly shown = signal(0)

  /** Writes the view into the address, so that it survives a reload. */
  private readonly stopWriting = effect(() => {
    if (this.loading.value.state !== 'ready') return
    const params = this.params()
    const timer = setTimeout(() => {
      if (sourceOf(parseRoute(location.hash)) === this.source) change(params, 'replace')
    }, ADDRESS_DELAY)
    return () => clearTimeout(timer)
  })

  /** A trace that is asked for ends the wait for another. */
  private begin(): void {
    if (this.busy) {
      this.client.close()
      this.client = new TraceClient()
    }
    this.busy = true
    this.requests.abort()
    this.requests = new AbortController()
    this.file.value = null
    this.loading.value = { state: 'loading' }
  }

  /** Shows what the address names: a trace of the server, one of the open file, or none. */
  async load(): Promise<void> {
    const address = route.peek()
    const { id, params } = address
    const file = params['file'] === this.file.peek()?.name ? this.file.peek() : null
    const pick = file?.traces.length === 1 ? file.traces[0]?.id : file && params['pick']
    performance.mark('trace-load')
    try {
      let trace: TraceData | null = null
      let outlined: Uint32Array = new Uint32Array()
      let outline: Outline | null = null
      if (id) {
        this.begin()
        const { client, requests } = this
        const opened = await openTrace(client, fullTraceId(id), params, requests.signal)
        if (opened.summary) {
          client.close()
          outline = new (await import('./outline/lists')).Outline(this, opened.summary, requests.signal)
          await outline.open()
        } else trace = opened.trace
        if (requests.signal.aborted) return
        if (trace && restricted.peek())
          outlined = (await this.client.ask({ type: 'outlined' }, 'found')).spans
      } else if (pick) {
        this.loading.value = { state: 'loading' }
        ;({ trace } = await this.client.ask({ type: 'pick', id: pick }, 'trace'))
      }
      if (sourceOf(route.peek()) !== sourceOf(address)) return
      this.accept(trace, outlined, outline)
      performance.measure('trace', 'trace-load')
    } catch (error) {
      const replaced = error instanceof DOMException && error.name === 'AbortError'
      if (!replaced && sourceOf(route.peek()) === sourceOf(address))
        this.loading.value = { state: 'failed', error }
    }
  }

  async open(file: File): Promise<void> {
    this.begin()
    this.trace.value = null
    try {
      const { traces, warnings } = await this.client.ask({ type: 'open', file }, 'file')
      this.file.value = { name: file.name, traces, warnings }
      const address = link('trace', { file: file.name })
      if (sourceOf(parseRoute(address)) !== sourceOf(route.peek())) return go(address)
      history.replaceState(null, '', address)
      route.value = parseRoute(address)
      await this.load()
    } catch (error) {
      this.loading.value = { state: 'failed', error, ofFile: true }
    }
  }

  private accept(trace: TraceData | null, outlined: Uint32Array, outline: Outline | null): void {
    if (!outline) this.requests.abort()
    distinguish(trace?.services ?? [])
    batch(() => {
      this.source = sourceOf(route.peek())
      this.trace.value = trace
      this.outline.value = outline
      this.calls.value = null
      this.targets.value = new Map()
      this.codes.value = new Map()
      this.outlined.value = outlined
      this.folds.value = NO_FOLDS
      this.details.value = null
      this.typical.value = null
      this.loading.value = trace || outline ? { state: 'ready' } : { state: 'missing', source: this.source }
      outline?.publish(0)
      this.restore()
    })
    if (!trace) return
    void this.client.ask({ type: 'targets' }, 'targets').then(({ targets, codes }) => {
      if (trace === this.trace.peek() && codes.size > 0) this.codes.value = codes
      if (trace === this.trace.peek() && targets.size > 0) this.targets.value = targets
    })
    void this.client.ask({ type: 'calls' }, 'found').then(({ spans }) => {
      if (trace === this.trace.peek()) this.calls.value = spans
    })
  }

  /** The view as parameters of an address. */
  private params(): Params {
    const trace = this.trace.value
    const { from, to } = this.window.value
    // An address that names a second trace and no panel shows the comparison.
    const implied = this.panel.value === 'waterfall' && !route.peek().params['with']
    const index = rowSpan(this.active.value)
    return {
      span: trace && (trace.notes?.[index]?.kind ?? 'span') === 'span' ? spanId(trace, index) : undefined,
      callee: undefined,
      panel: implied ? undefined : this.panel.value,
      zoom: to - from < (trace?.duration ?? 0) ? `${Math.floor(from)}-${Math.ceil(to)}` : undefined,
      find: this.findsRemotely.value ? this.searched.value : this.findText.value.trim(),
      wrappers: this.folds.value.unwrapped ? 'hide' : undefined,
      only: ONLY.find(([, flag]) => flag === this.only.value)?.[0],
    }
  }

  /** An absolute address that shows what is shown now. */
  permalink(): string {
    const { id, params } = route.peek()
    return new URL(
      link('trace', { ...params, ...this.params(), or: undefined, tried: undefined }, id),
      location.href,
    ).href
  }

  /** Sets the view from the address, if that is about the trace that is shown. */
  restore(): void {
    const trace = this.trace.peek()
    if (!trace || sourceOf(route.peek()) !== this.source) return
    const {
      span = '',
      panel,
      zoom = '',
      find = '',
      only,
      wrappers,
      callee,
      with: other,
    } = route.peek().params
    const all = Math.max(trace.duration, 1)
    const [from = 0, to = 0] = zoom.split('-').map(Number)
    const flag = ONLY.find(([name]) => name === only)?.[1] ?? 0
    const flagged = trace.flags.findIndex((flags) => (flags & flag) !== 0)
    const asked = spanIndex(trace, span)
    const origin = errorOrigin(trace)
    const outline = this.outline.peek()
    batch(() => {
      this.panel.value = PANELS.find((name) => name === panel) ?? (other ? 'comparison' : 'waterfall')
      this.window.value = from < Math.min(to, all) ? { from, to: Math.min(to, all) } : { from: 0, to: all }
      this.findText.value = find
      this.matches.value = null
      if (outline) return this.restoreOutline(outline, span)
      this.only.value = flagged < 0 ? null : flag
      this.folds.value = {
        ...this.folds.value,
        unwrapped: wrappers === 'hide',
        keep: flagged < 0 ? null : keepFlagged(trace, flag),
      }
      this.go(asked >= 0 ? asked : Math.max(0, flag === FLAG.critical ? flagged : origin))
    })
    if (outline) return
    if (span === 'longest') void this.find(false).then(() => this.goToLongestMatch(trace, callee))
    else void this.find(asked < 0)
  }

  private restoreOutline(outline: Outline, span: string): void {
    if (this.panel.peek() !== 'conversation') this.panel.value = 'waterfall'
    this.only.value = null
    this.findError.value = ''
    this.searched.value = this.findsRemotely.peek() ? this.findText.peek().trim() : ''
    this.wantsLongest = span === 'longest'
    if (/^[0-9a-f]{1,16}$/i.test(span)) void outline.reveal(span.padStart(16, '0'))
  }

  /** Goes to the match with the most self time, among those that call `callee` if there are any. */
  private goToLongestMatch(trace: TraceData, callee: string | undefined): void {
    const matches = Array.from(this.matches.peek() ?? [])
    if (matches.length === 0 || trace !== this.trace.peek()) return
    const calls = matches.filter((span) => trace.services[calleeOf(trace, span)] === callee)
    const { self } = trace
    this.go((calls.length > 0 ? calls : matches).reduce((a, b) => ((self[b] ?? 0) > (self[a] ?? 0) ? b : a)))
  }

  /** Goes to a span wherever it is folded away. */
  go(index: number): void {
    const trace = this.trace.value
    if (!trace) return
    if (!this.rows.value.includes(index)) {
      this.folds.value = reveal(trace, this.folds.value, index)
      if (!this.folds.value.keep) this.only.value = null
    }
    this.select(index)
    this.shown.value++
  }

  /** Makes a row the active one and shows its span beside the tree. */
  select(row: number): void {
    const outline = this.outline.peek()
    if (outline) return outline.select(row)
    this.active.value = row
    // While another trace is on its way, the worker no longer has this one.
    if (this.loading.peek().state !== 'ready') return
    void this.client.ask({ type: 'details', index: rowSpan(row) }, 'details').then(({ details }) => {
      if (rowSpan(this.active.value) === details.index) this.details.value = details
    })
  }

  toggle(row: number): void {
    const outline = this.outline.peek()
    if (outline) return outline.toggle(row)
    const index = rowSpan(row)
    const folds = this.folds.value
    if (isRun(row)) {
      this.folds.value = { ...folds, openRuns: new Set(folds.openRuns).add(index) }
      if (this.active.value === row) this.active.value = index
      return
    }
    const folded = new Set(folds.folded)
    if (!folded.delete(index)) folded.add(index)
    this.folds.value = { ...folds, folded }
  }

  /** Folds the run that a span is in. */
  closeRun(first: number): void {
    const openRuns = new Set(this.folds.value.openRuns)
    openRuns.delete(first)
    this.folds.value = { ...this.folds.value, openRuns }
    this.select(-1 - first)
  }

  hideWrappers(unwrapped: boolean): void {
    const trace = this.trace.value
    if (!trace) return
    this.folds.value = { ...this.folds.value, unwrapped }
    if (!this.rows.value.includes(this.active.value))
      this.go(shownSpan(trace, this.folds.value, rowSpan(this.active.value)))
  }

  /** Shows only spans with a flag, and what is above them. */
  showOnly(flag: number | null): void {
    const trace = this.trace.value
    if (!trace) return
    this.only.value = flag
    this.folds.value = { ...this.folds.value, keep: flag === null ? null : keepFlagged(trace, flag) }
    if (!this.rows.value.includes(this.active.value)) this.select(this.rows.value[0] ?? 0)
    this.shown.value++
  }

  /** Marks the spans that `findText` matches, as conditions or as text. With `move`, goes to one of them. */
  async find(move = true): Promise<void> {
    const text = this.findText.peek().trim()
    if (text === '' || this.outline.peek() || this.loading.peek().state !== 'ready') {
      this.matches.value = null
      this.findError.value = ''
      return
    }
    const filter = /^\{(?!")(.*)\}$/s.exec(text)?.[1]
    const { terms = [], error = unsupported(terms) } = parseConditions(filter ?? text) ?? {}
    performance.mark('find')
    const { spans } = await this.client.ask({ type: 'find', text, terms: error ? [] : terms }, 'found')
    performance.measure('find', 'find')
    if (text !== this.findText.peek().trim()) return
    this.matches.value = spans
    this.findError.value = spans.length === 0 ? error : ''
    const isElsewhere = spans.length > 0 && !spans.includes(rowSpan(this.active.value))
    if (move && isElsewhere && this.panel.peek() !== 'conversation') this.nextMatch(1)
  }

  nextMatch(direction: 1 | -1): void {
    const finder = this.finder.peek()
    if (finder) return finder.step(direction)
    const outline = this.outline.peek()
    if (outline) return outline.nextMatch(direction)
    this.goNext(Array.from(this.matches.value ?? []), direction)
  }

  nextError(): void {
    const outline = this.outline.peek()
    if (outline) return outline.nextError()
    const trace = this.trace.value
    if (trace)
      this.goNext(
        Array.from(trace.flags.keys()).filter((i) => has(trace, i, FLAG.error)),
        1,
      )
  }

  private goNext(spans: number[], direction: 1 | -1): void {
    const here = rowSpan(this.active.value)
    const next =
      direction === 1
        ? (spans.find((i) => i > here) ?? spans[0])
        : (spans.findLast((i) => i < here) ?? spans.at(-1))
    if (next !== undefined) this.go(next)
  }

  /** Halves or doubles the shown time around the active span, or shows all. */
  zoom(how: 'in' | 'out' | 'all'): void {
    const trace = this.trace.value
    if (!trace) return
    const all = Math.max(trace.duration, 1)
    const { from, to } = this.window.value
    const index = rowSpan(this.active.value)
    const middle = (trace.start[index] ?? 0) + (trace.length[index] ?? 0) / 2
    const size = how === 'all' ? all : Math.min(all, Math.max(1, (to - from) * (how === 'in' ? 0.5 : 2)))
    const start = Math.max(0, Math.min(all - size, middle - size / 2))
    this.window.value = { from: start, to: start + size }
  }

  close(): void {
    this.stopWriting()
    this.requests.abort()
    this.client.close()
  }
}
