import { FLAG, has, type TraceData } from './model'

/** What the tree shows: which spans are folded, which runs are unfolded, and a selection of spans. */
export interface Folds {
  folded: ReadonlySet<number>
  openRuns: ReadonlySet<number>
  /** 1 for spans that are kept, or null for all. */
  keep: Uint8Array | null
  /** Wrappers have no rows, and their children move up. */
  unwrapped: boolean
}

export const NO_FOLDS: Folds = { folded: new Set(), openRuns: new Set(), keep: null, unwrapped: false }

/** A row is a span, or a run of equal siblings that is told by its first member: `-1 - first`. */
export const isRun = (row: number): boolean => row < 0
export const rowSpan = (row: number): number => (row < 0 ? -1 - row : row)

export function visibleRows(trace: TraceData, { folded, openRuns, keep, unwrapped }: Folds): Int32Array {
  const rows = new Int32Array(trace.count + 1)
  let length = 0
  for (let i = 0; i < trace.count;) {
    if (keep && !keep[i]) {
      i = trace.end[i] ?? trace.count
      continue
    }
    if (unwrapped && has(trace, i, FLAG.wrapper)) {
      i++
      continue
    }
    const run = trace.run[i] ?? 0
    if (run > 0 && !keep && !openRuns.has(i)) {
      rows[length++] = -1 - i
      i += run
      continue
    }
    rows[length++] = i
    i = folded.has(i) ? (trace.end[i] ?? trace.count) : i + 1
  }
  return rows.slice(0, length)
}

/** The depth of each span among those that have rows. */
export function levelsOf(trace: TraceData, { unwrapped }: Folds): Uint32Array {
  if (!unwrapped) return trace.depth
  const levels = new Uint32Array(trace.count)
  trace.parent.forEach((up, i) => {
    if (up >= 0) levels[i] = (levels[up] ?? 0) + Number(!has(trace, up, FLAG.wrapper))
  })
  return levels
}

/** A span or, for a hidden wrapper, the next one above it that has a row. */
export function shownSpan(trace: TraceData, { unwrapped }: Folds, index: number): number {
  if (!unwrapped) return index
  let span = index
  while (has(trace, span, FLAG.wrapper)) span = trace.parent[span] ?? -1
  return span
}

/** Spans that have one of the flags, and their ancestors. */
export function keepFlagged(trace: TraceData, flag: number): Uint8Array {
  const keep = new Uint8Array(trace.count)
  for (let i = 0; i < trace.count; i++) {
    if (!has(trace, i, flag)) continue
    for (let up = i; up >= 0 && !keep[up]; up = trace.parent[up] ?? -1) keep[up] = 1
  }
  return keep
}

/** Folds or unfolds so that the span is in a row. */
export function reveal(trace: TraceData, folds: Folds, index: number): Folds {
  const folded = new Set(folds.folded)
  for (let up = trace.parent[index] ?? -1; up >= 0; up = trace.parent[up] ?? -1) folded.delete(up)
  const first = runOf(trace, index)
  const openRuns = first < 0 ? folds.openRuns : new Set(folds.openRuns).add(first)
  const keep = folds.keep && !folds.keep[index] ? null : folds.keep
  return { folded, openRuns, keep, unwrapped: folds.unwrapped && !has(trace, index, FLAG.wrapper) }
}

/** The first member of the run that the span is in, or -1. */
export function runOf(trace: TraceData, index: number): number {
  if (trace.end[index] !== index + 1) return -1
  const parent = trace.parent[index] ?? -1
  for (let i = index; i > parent && trace.parent[i] === parent; i--) {
    const run = trace.run[i] ?? 0
    if (run > 0) return i + run > index ? i : -1
    if (trace.end[i] !== i + 1) return -1
  }
  return -1
}

/** Folds the deepest level that is open, or opens the highest that is folded. */
export function foldLevel(trace: TraceData, folds: Folds, direction: 'fold' | 'open'): Folds {
  const rows = visibleRows(trace, folds)
  const hasChildren = (i: number) => (trace.end[i] ?? 0) > i + 1
  const candidates = Array.from(rows).filter(
    (row) => row >= 0 && hasChildren(row) && folds.folded.has(row) === (direction === 'open'),
  )
  const levels = levelsOf(trace, folds)
  const depths = candidates.map((row) => levels[row] ?? 0)
  const level =
    direction === 'fold'
      ? depths.reduce((a, b) => Math.max(a, b), 0)
      : depths.reduce((a, b) => Math.min(a, b), Infinity)
  const folded = new Set(folds.folded)
  for (const row of candidates) {
    if (levels[row] !== level) continue
    if (direction === 'fold') folded.add(row)
    else folded.delete(row)
  }
  return { ...folds, folded }
}
