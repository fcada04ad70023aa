import { batch, signal } from '@preact/signals'
import type { Attribute, SpanDetails } from '../model'
import { NO_FOLDS } from '../rows'
import type { TraceState } from '../state'
import { MAX_PAGE, TraceApi, type Children, type Row, type Spans, type Summary } from './api'
import { flatten, List, type Entry, type Gap } from './tree'

const PAGE = 200
const ANCESTORS = 200
/** Of each value, when a span is selected. */
const VALUE_BYTES = 8192
/** The gaps that are counted after one action. */
const COUNTED = 6
/** How far the first view follows spans that have no siblings. */
const FIRST_LEVELS = 3

/** A large trace. It fetches rows when they are unfolded, and gives the waterfall those that are. */
export class Outline {
  readonly api: TraceApi
  /** The number of spans by the latest answer. */
  readonly spanCount
  /** The message of the last partial answer, unless the summary was partial itself. */
  readonly partial = signal('')
  readonly failure = signal<{ error: unknown; retry: () => void } | null>(null)
  /** The spans that `n` and `p` go through, by ID. */
  matches: string[] = []
  private readonly top = new List({}, 1)
  private entries: Entry[] = []
  private selected: Entry | undefined
  /** Ends the requests for the span that was selected before. */
  private selection = new AbortController()
  /** Ends the wait for a span's place when another span is chosen. */
  private revealing = new AbortController()

  constructor(
    private readonly state: TraceState,
    readonly summary: Summary,
    private readonly closed: AbortSignal,
  ) {
    this.spanCount = signal(summary.spanCount)
    this.api = new TraceApi(summary.traceId, ({ spanCount, status, message = '' }) => {
      if (status !== 'PARTIAL') this.spanCount.value = spanCount
      else if (summary.status !== 'PARTIAL') this.partial.value = message
    })
  }

  /** Loads the first view. */
  async open(): Promise<void> {
    let list: List | undefined = this.top
    for (let level = 0; list && level <= FIRST_LEVELS; level++) {
      list.open = true
      await this.fetch(list.gaps.get(null))
      const [first, second]: Entry[] = list.entries()
      list = first?.kind === 'span' && !second ? first.list : undefined
    }
  }

  private async fetch(gap: Gap | undefined): Promise<void> {
    if (!gap || gap.loading) return
    gap.loading = true
    try {
      const query = { ...gap.list.query, cursor: gap.cursor, limit: PAGE }
      gap.list.fill(gap, await this.api.get<Children>('children', query, this.closed))
    } finally {
      gap.loading = false
    }
  }

  /** The server does not tell a span's place among its siblings, so where a list has several gaps their spans are counted. */
  private async countGaps(): Promise<void> {
    for (let left = COUNTED; left > 0; left--) {
      const gap = this.entries.findLast(
        (entry): entry is Gap => entry.kind === 'more' && !entry.list.sizeOf(entry),
      )
      if (!gap || this.closed.aborted) return
      const { list, cursor } = gap
      list.measure(
        gap,
        await this.api.get<Children>('children', { ...list.query, cursor, limit: MAX_PAGE }, this.closed),
      )
      this.publish()
    }
  }

  /** Shows a failure, with a way to try again. */
  private async attempt(work: () => Promise<void>, wanted = this.closed): Promise<void> {
    this.failure.value = null
    try {
      await work()
    } catch (error) {
      if (!wanted.aborted) this.failure.value = { error, retry: () => void this.attempt(work) }
    }
  }

  /** Hands the rows to the view. If the selected one is gone, the one in its place is selected. */
  publish(fallback = this.state.active.peek()): void {
    if (this.closed.aborted) return
    const { state } = this
    const { trace, entries } = flatten(this.top, this.summary)
    this.entries = entries
    const isFolded = (entry: Entry): boolean =>
      entry.kind !== 'more' && !entry.list.open && entry.list.count > 0
    const index = this.selected ? entries.indexOf(this.selected) : -1
    const details = state.details.peek()
    batch(() => {
      state.trace.value = trace
      state.folds.value = {
        ...NO_FOLDS,
        folded: new Set(entries.flatMap((e, i) => (isFolded(e) ? [i] : []))),
      }
      if (index < 0) return this.select(Math.min(fallback, entries.length - 1))
      state.active.value = index
      state.details.value = details && { ...details, index }
    })
  }

  private load(gap: Gap | undefined): void {
    void this.attempt(async () => {
      const loading = this.fetch(gap)
      this.publish()
      await loading.finally(() => this.publish())
      await this.countGaps()
    })
  }

  /** Folds or unfolds a row, or loads the spans that it stands for. */
  toggle(index: number): void {
    const entry = this.entries[index]
    if (!entry) return
    if (entry.kind === 'more') return this.load(entry)
    entry.list.open = !entry.list.open
    if (entry.list.open) this.load(entry.list.gaps.get(null))
    else this.publish(index)
  }

  select(index: number): void {
    const { state } = this
    const entry = this.entries[index]
    this.revealing.abort()
    if (entry === this.selected && state.details.peek()) return
    this.selection.abort()
    this.selection = new AbortController()
    const wanted = AbortSignal.any([this.closed, this.selection.signal])
    this.selected = entry
    batch(() => {
      state.active.value = index
      state.details.value = null
    })
    if (entry?.kind !== 'span' || entry.row.missing) return
    void this.attempt(async () => {
      const [details] = (await this.api.details([entry.row.ref], VALUE_BYTES, wanted)).values()
      if (details && !wanted.aborted) state.details.value = { ...details, index: state.active.peek() }
    }, wanted)
  }

  /** The entry of the active row. */
  active(): Entry | undefined {
    return this.entries[this.state.active.value]
  }

  /** Goes to a span by its `ref` or ID, wherever it is in the tree. */
  reveal(span: string): Promise<void> {
    const query = { span, details: 'false', ancestors: 'true', maxAncestors: ANCESTORS, limit: 1 }
    return this.attempt(async () => {
      this.revealing.abort()
      this.revealing = new AbortController()
      const wanted = this.revealing.signal
      const answer = await this.api.get<Spans<{ ancestors?: Row[]; depth?: number }>>(
        'spans',
        query,
        this.closed,
      )
      const [row] = answer.spans
      if (!row || wanted.aborted) return
      const { ancestors = [], depth = 0 } = row
      let siblings = this.top
      ancestors.forEach((ancestor, i) => {
        const node = siblings.pin(ancestor)
        if (i === 0) node.depth = depth - ancestors.length
        siblings = node.list
      })
      const node = siblings.pin(row)
      this.publish()
      this.select(this.entries.indexOf(node))
      this.state.shown.value++
      await this.fetch(siblings.gaps.get(null))
      this.publish()
      if (this.selected === node) this.state.shown.value++
      await this.countGaps()
    })
  }

  /** Goes to the span that follows the selected one in a list of IDs. */
  private step(ids: string[], direction: 1 | -1): void {
    const here = this.selected?.kind === 'span' ? ids.indexOf(this.selected.row.spanId) : -1
    const next = ids.at((here < 0 ? Math.min(0, direction) : here + direction) % ids.length)
    if (next) void this.reveal(next)
  }

  nextError(): void {
    this.step([...new Set(this.summary.errorSpans.map(({ spanId }) => spanId))], 1)
  }

  nextMatch(direction: 1 | -1): void {
    this.step(this.matches, direction)
  }

  /** Loads the next range of a value of the selected span. */
  async extend(item: Attribute): Promise<void> {
    const entry = this.selected
    if (entry?.kind !== 'span') return
    const longer = await this.api.extend(entry.row.ref, item, this.closed)
    const details = this.state.details.peek()
    if (!details) return
    const swap = (list: Attribute[]): Attribute[] => list.map((other) => (other === item ? longer : other))
    const within = <T extends Pick<SpanDetails, 'attributes'>>(owner: T): T => ({
      ...owner,
      attributes: swap(owner.attributes),
    })
    this.state.details.value = {
      ...within(details),
      resource: swap(details.resource),
      scope: swap(details.scope),
      events: details.events.map(within),
      links: details.links.map(within),
    }
  }
}
