// The times of `span:selfTime` and `span:criticalTime`, by the rules of core/columns/src/tree.rs.
import type { TraceData } from './model'
import type { FlatSpan } from './span'

type Named = Pick<FlatSpan, 'id' | 'parent' | 'kind'>
type Piece = [span: number, from: number, to: number]

/** Unlike the tree of the waterfall, this one keeps cycles and tells spans with one ID apart. */
export interface Tree {
  spans: readonly Named[]
  start: ArrayLike<number>
  length: ArrayLike<number>
  /** By span. */
  children: (number[] | undefined)[]
  /** The roots; in a trace without any, the orphans. */
  tops: number[]
}

/** The children that a span may have waited for. Idle ones get only the time in which no active one runs. */
export type Awaited = (parent: number) => { active: number[]; idle: number[] }

const SERVER = 2
const CLIENT = 3

/** Of the spans with one ID, the longest, and the longest of these two kinds. */
interface Longest {
  any: number
  server?: number
  client?: number
}

const parentId = (span: Named | undefined) => (span && /[^0]/.test(span.parent) ? span.parent : '')

export function treeOf(spans: readonly Named[], start: ArrayLike<number>, length: ArrayLike<number>): Tree {
  const kind = (i: number) => spans[i]?.kind ?? 0
  const longer = (a: number | undefined, b: number) =>
    a !== undefined &&
    ((length[b] ?? 0) - (length[a] ?? 0) || (start[a] ?? 0) - (start[b] ?? 0) || kind(a) - kind(b)) <= 0
      ? a
      : b
  const byId = new Map<string, Longest>()
  spans.forEach((span, i) => {
    const same: Longest = byId.get(span.id) ?? { any: i }
    byId.set(span.id, same)
    same.any = longer(same.any, i)
    if (span.kind === SERVER) same.server = longer(same.server, i)
    if (span.kind === CLIENT) same.client = longer(same.client, i)
  })

  /** The span itself if it is a root, and undefined for an orphan. */
  const parentOf = (span: Named, i: number): number | undefined => {
    const id = parentId(span)
    // The server half of a Zipkin call is a child of the client half, unless neither has a parent.
    const client = span.kind === SERVER ? byId.get(span.id)?.client : undefined
    if (client !== undefined) {
      const above = parentId(spans[client])
      if (above !== span.id && (id || above)) return client
    }
    if (!id) return i
    const named = byId.get(id)
    if (!named) return undefined
    const parent = (span.kind === SERVER ? named.client : named.server) ?? named.any
    return id === span.id && kind(parent) === span.kind ? i : parent
  }

  const children: Tree['children'] = new Array(spans.length)
  const roots: number[] = []
  const orphans: number[] = []
  spans.forEach((span, i) => {
    const parent = parentOf(span, i)
    if (parent === undefined) orphans.push(i)
    else if (parent === i) roots.push(i)
    else (children[parent] ??= []).push(i)
  })
  return { spans, start, length, children, tops: roots.length > 0 ? roots : orphans }
}

/** What some spans have between two times. */
function clip(tree: Tree, spans: number[] | undefined, from: number, to: number): Piece[] {
  const pieces = (spans ?? []).map((span): Piece => {
    const start = tree.start[span] ?? 0
    return [span, Math.max(start, from), Math.min(start + (tree.length[span] ?? 0), to)]
  })
  return pieces.filter(([, start, end]) => end > start)
}

/** For each span the time in which none of its children runs. */
export function selfTimes(tree: Tree): Float64Array {
  return Float64Array.from(tree.spans, (_, i) => {
    let left = tree.length[i] ?? 0
    let until = tree.start[i] ?? 0
    for (const [, start, end] of clip(tree, tree.children[i], until, until + left).sort(
      (a, b) => a[1] - b[1],
    )) {
      left -= Math.max(0, end - Math.max(start, until))
      until = Math.max(until, end)
    }
    return left
  })
}

/**
 * The chain of work that ends last. Seen from the end of a span, the child that ended last is what the span waited for;
 * before that child began, it waited for the one that ended next to last, up to that moment. Traces do not record who
 * waited for whom, so between siblings it is a guess. If all children are active, this is `span:criticalTime`.
 */
export function criticalPath(tree: Tree, awaited: Awaited): TraceData['path'] {
  const pieces: Piece[] = []
  const byIdentity = (a: number, b: number) => {
    const [one, other] = [tree.spans[a]?.id ?? '', tree.spans[b]?.id ?? '']
    return (
      Number(one > other) - Number(one < other) ||
      (tree.spans[a]?.kind ?? 0) - (tree.spans[b]?.kind ?? 0) ||
      (tree.start[a] ?? 0) - (tree.start[b] ?? 0) ||
      (tree.length[a] ?? 0) - (tree.length[b] ?? 0)
    )
  }

  /** The pieces of a window in which it waited for one of some spans, the last first. */
  const cut = (spans: number[], from: number, to: number): Piece[] => {
    const clipped = clip(tree, spans, from, to).sort(
      (a, b) => b[2] - a[2] || a[1] - b[1] || byIdentity(a[0], b[0]),
    )
    const found: Piece[] = []
    let until = to
    for (const [child, start, end] of clipped) {
      if (start >= until) continue
      found.push([child, start, Math.min(end, until)])
      until = start
    }
    return found
  }

  const open = cut(tree.tops, -Infinity, Infinity)
  for (let top = open.pop(); top; top = open.pop()) {
    const [span, from, to] = top
    if (!tree.children[span]) {
      pieces.push(top)
      continue
    }
    const { active, idle } = awaited(span)
    const waiting = cut(idle, from, to).reverse()
    /** Gives a time between active children to idle ones, and the rest to the span. Times come from the last to the first. */
    const between = (start: number, end: number): void => {
      for (let last = waiting.at(-1); last && last[2] > start && end > start; last = waiting.at(-1)) {
        if (last[1] < end) {
          if (last[2] < end) pieces.push([span, last[2], end])
          pieces.push([last[0], Math.max(start, last[1]), Math.min(end, last[2])])
          end = last[1]
        }
        if (last[1] >= start) waiting.pop()
      }
      if (start < end) pieces.push([span, start, end])
    }
    let until = to
    for (const piece of cut(active, from, to)) {
      between(piece[2], until)
      open.push(piece)
      until = piece[1]
    }
    between(from, until)
  }
  pieces.sort((a, b) => a[1] - b[1])
  return {
    span: Uint32Array.from(pieces, (p) => p[0]),
    from: Float64Array.from(pieces, (p) => p[1]),
    to: Float64Array.from(pieces, (p) => p[2]),
  }
}
