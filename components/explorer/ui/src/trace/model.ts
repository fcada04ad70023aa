/** Bits of `TraceData.flags`. */
export const FLAG = {
  error: 1,
  /** The parent is named but not part of the trace. */
  orphan: 2,
  /** The span is its own ancestor; the tree is cut above it. */
  cycle: 4,
  /** Begins before its parent or ends after it. */
  outside: 8,
  critical: 16,
  /** Start or end is missing, or the end is before the start. */
  badTime: 32,
  /** Its clock and that of its parent seem to differ. */
  skew: 64,
  linked: 128,
  /** It has failed, but only writes the response. */
  writer: 256,
  /** It has a queue time. */
  queued: 512,
  /** An internal span that has children, no error and hardly any self time. */
  wrapper: 1024,
} as const

/**
 * A trace as columns, in the order of the tree: a span stands before its descendants. Times are nanoseconds since the
 * start of the trace, so that they fit a double.
 */
export interface TraceData {
  id: string
  count: number
  /** Start of the trace in nanoseconds since 1970, as text: it does not fit a double. */
  startNanos: string
  startMs: number
  duration: number
  strings: string[]
  services: string[]
  roots: number
  name: Uint32Array
  service: Uint32Array
  start: Float64Array
  length: Float64Array
  /** Time in which no child runs. */
  self: Float64Array
  parent: Int32Array
  depth: Uint32Array
  /** The first index after the span's descendants. */
  end: Uint32Array
  flags: Uint16Array
  /** Each id as two numbers, the high half first. */
  ids: Uint32Array
  /** Where a run of five or more equal leaves begins: its length, else 0. */
  run: Uint32Array
  /** Pieces of the critical path: span, from, to. */
  path: { span: Uint32Array; from: Float64Array; to: Float64Array }
  events: { span: Uint32Array; at: Float64Array }
  /** Counts and times by service and name, the largest part of the critical path first. */
  operations: Operation[]
  /** Number of failed spans. */
  errors: number
  /** The length of the critical path. Asynchronous spans make a trace longer than this. */
  critical: number
  partial: boolean
  /** What the server says of an incomplete answer. */
  message: string
  /** In an outline, what each row stands for. Its other columns have only the rows that are unfolded. */
  notes?: Note[]
}

export interface Note {
  /** A span, equal siblings, a parent that is not in the trace, or siblings that have not been loaded. */
  kind: 'span' | 'group' | 'missing' | 'more' | 'loading'
  count: number
  /** Of siblings that have not been loaded: there may be more than `count`. */
  isLeast?: boolean
  /** The durations of a group together. */
  total?: number
  /** Spans below it, and those that have failed. */
  below: number
  errors: number
}

export interface Operation {
  service: string
  name: string
  count: number
  errors: number
  total: number
  self: number
  longest: number
  /** A span of this operation: the longest. */
  example: number
  critical: number
}

export interface Attribute {
  key: string
  value: string
  type: 'string' | 'int' | 'double' | 'bool' | 'array' | 'bytes' | 'map'
  /** If `value` is only the beginning: the bytes of the whole, and where in its span the server finds it. */
  rest?: { size: number; scope: string }
}

export interface SpanDetails {
  index: number
  traceId: string
  id: string
  parentId: string
  name: string
  service: string
  kind: string
  status: string
  statusMessage: string
  startNanos: string
  traceState: string
  attributes: Attribute[]
  resource: Attribute[]
  scope: Attribute[]
  events: { name: string; at: number; attributes: Attribute[] }[]
  links: { traceId: string; spanId: string; attributes: Attribute[] }[]
  /** Attributes, events and links that did not fit the server's answer. */
  omitted?: number
}

const half = (value: number | undefined): string => (value ?? 0).toString(16).padStart(8, '0')

export const spanId = (trace: TraceData, index: number): string =>
  half(trace.ids[2 * index]) + half(trace.ids[2 * index + 1])

/** The span with an id, or -1. */
export function spanIndex(trace: TraceData, id: string): number {
  if (!/^[0-9a-f]{1,16}$/i.test(id)) return -1
  const high = parseInt(id.slice(0, -8), 16) || 0
  const low = parseInt(id.slice(-8), 16)
  for (let i = 0; i < trace.count; i++) {
    if (trace.ids[2 * i + 1] === low && trace.ids[2 * i] === high) return i
  }
  return -1
}

export const has = (trace: Pick<TraceData, 'flags'>, index: number, flag: number): boolean =>
  ((trace.flags[index] ?? 0) & flag) !== 0

/** `span:queueTime` in nanoseconds; 0 for a span that has none. */
export function queueTime(trace: TraceData, index: number): number {
  if (!has(trace, index, FLAG.queued)) return 0
  const producer = trace.parent[index] ?? 0
  return Math.max(0, (trace.start[index] ?? 0) - (trace.start[producer] ?? 0) - (trace.length[producer] ?? 0))
}

/** The deepest failed span that does more than write the response, the earliest among equals. -1 without errors. */
export function errorOrigin(trace: TraceData): number {
  const rank = (i: number): number => (has(trace, i, FLAG.writer) ? -1 : (trace.depth[i] ?? 0))
  let best = -1
  for (let i = 0; i < trace.count; i++) {
    if (has(trace, i, FLAG.error) && (best < 0 || rank(i) > rank(best))) best = i
  }
  return best
}
