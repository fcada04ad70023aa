import { hasQueueTime } from '../semconv/waits'
import { writesResponse } from '../semconv/writers'
import { awaitedIn } from './awaited'
import { FLAG, has, type TraceData } from './model'
import { KINDS } from './otlp'
import type { FlatSpan, Spans } from './span'
import { operations } from './operations'
import { treeOrder } from './order'
import { criticalPath, selfTimes, treeOf } from './path'
import { isSkewed } from './skew'

/** The self time that a wrapper may have: either of these. */
const WRAPPER = { nanos: 2e6, share: 0.05 }

/** Numbers for texts: equal texts have equal numbers. */
class Texts {
  readonly list: string[] = []
  private readonly numbers = new Map<string, number>()
  number(text: string): number {
    let n = this.numbers.get(text)
    if (n === undefined) {
      n = this.list.push(text) - 1
      this.numbers.set(text, n)
    }
    return n
  }
}

/** The earliest start that there is. */
const earliest = (spans: FlatSpan[]): bigint =>
  spans.reduce((first, { start }) => (start > 0n && (first === 0n || start < first) ? start : first), 0n)

/** Makes columns of the spans. `ordered` gets the spans in the order of the columns, for details. */
export function buildTrace(
  id: string,
  { spans, partial, message }: Spans,
): { trace: TraceData; ordered: FlatSpan[] } {
  const count = spans.length
  const base = earliest(spans)
  const rawStart = new Float64Array(count)
  spans.forEach(({ start }, i) => {
    rawStart[i] = start === 0n ? 0 : Number(start - base)
  })
  // Some SDKs start spans at whole milliseconds. Of two with one start, the one that ends first has probably begun first.
  const byEnd = (a: number, b: number): number => Number((spans[a]?.end ?? 0n) - (spans[b]?.end ?? 0n))
  const byStart = new Uint32Array(count)
    .map((_, i) => i)
    .sort((a, b) => (rawStart[a] ?? 0) - (rawStart[b] ?? 0) || byEnd(a, b) || a - b)
  const names = new Texts()
  const services = new Texts()
  const operation = Float64Array.from(spans, ({ name, resource, error }) => {
    return services.number(resource.service) * 2 ** 33 + names.number(name) * 2 + Number(error)
  })
  const { order, parent, depth, run, roots, orphans, cycles } = treeOrder(spans, byStart, operation)

  const ordered: FlatSpan[] = []
  const columns = {
    name: new Uint32Array(count),
    service: new Uint32Array(count),
    start: new Float64Array(count),
    length: new Float64Array(count),
    end: new Uint32Array(count),
    flags: new Uint16Array(count),
    ids: new Uint32Array(2 * count),
  }
  const eventSpan: number[] = []
  const eventAt: number[] = []
  let duration = 0
  order.forEach((from, i) => {
    const flat = spans[from]
    if (!flat) return
    ordered.push(flat)
    const start = rawStart[from] ?? 0
    const length = flat.end === 0n ? 0 : Number(flat.end - base) - start
    const timed = flat.start !== 0n && flat.end !== 0n && length >= 0
    columns.name[i] = names.number(flat.name)
    columns.service[i] = services.number(flat.resource.service)
    columns.start[i] = start
    columns.length[i] = timed ? length : 0
    columns.ids[2 * i] = parseInt(flat.id.slice(0, -8), 16) || 0
    columns.ids[2 * i + 1] = parseInt(flat.id.slice(-8), 16) || 0
    duration = Math.max(duration, start + (timed ? length : 0))
    const up = parent[i] ?? -1
    const upEnd = up < 0 ? Infinity : (columns.start[up] ?? 0) + (columns.length[up] ?? 0)
    const outside = up >= 0 && (start < (columns.start[up] ?? 0) || start + length > upEnd)
    const above = up < 0 ? undefined : ordered[up]
    const isFailedLeaf = flat.error && KINDS[flat.kind] === 'internal' && parent[i + 1] !== i
    const isQueued = above && hasQueueTime(KINDS[above.kind] ?? '', KINDS[flat.kind] ?? '', start > upEnd)
    columns.flags[i] =
      (isFailedLeaf && writesResponse(flat.name, (key) => flat.attribute(key) !== undefined)
        ? FLAG.writer
        : 0) |
      (isQueued && timed && !has(columns, up, FLAG.badTime) ? FLAG.queued : 0) |
      (above && isSkewed(flat, above) ? FLAG.skew : 0) |
      (flat.linked ? FLAG.linked : 0) |
      (flat.error ? FLAG.error : 0) |
      (orphans.has(from) ? FLAG.orphan : 0) |
      (cycles.has(from) ? FLAG.cycle : 0) |
      (outside ? FLAG.outside : 0) |
      (timed ? 0 : FLAG.badTime)
    for (const event of flat.events) {
      eventSpan.push(i)
      eventAt.push(Number(event - base))
    }
  })
  for (let i = count - 1; i >= 0; i--) {
    columns.end[i] = Math.max(columns.end[i] ?? 0, i + 1)
    const up = parent[i] ?? -1
    if (up >= 0) columns.end[up] = Math.max(columns.end[up] ?? 0, columns.end[i] ?? 0)
  }
  const tree = treeOf(ordered, columns.start, columns.length)
  const path = criticalPath(tree, awaitedIn(tree, ordered))
  for (const span of path.span) columns.flags[span] = (columns.flags[span] ?? 0) | FLAG.critical
  const self = selfTimes(tree)
  ordered.forEach(({ kind, error }, i) => {
    const isBetween = KINDS[kind] === 'internal' && parent[i] !== -1 && parent[i + 1] === i
    if (
      isBetween &&
      !error &&
      (self[i] ?? 0) <= Math.max(WRAPPER.nanos, WRAPPER.share * (columns.length[i] ?? 0))
    )
      columns.flags[i] = (columns.flags[i] ?? 0) | FLAG.wrapper
  })
  const trace: Omit<TraceData, 'operations'> = {
    ...columns,
    id,
    count,
    startNanos: String(base),
    startMs: Number(base) / 1e6,
    duration,
    strings: names.list,
    services: services.list,
    roots,
    self,
    parent,
    depth,
    run,
    path,
    events: { span: Uint32Array.from(eventSpan), at: Float64Array.from(eventAt) },
    errors: columns.flags.reduce((sum, flags) => sum + (flags & FLAG.error), 0),
    critical: path.to.reduce((sum, to, i) => sum + to - (path.from[i] ?? 0), 0),
    partial,
    message,
  }
  return { trace: { ...trace, operations: operations(trace) }, ordered }
}
