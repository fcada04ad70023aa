// Which children a span waited for, by the rules of core/causes/src/children.rs and beside.rs.
import type { Awaited, Tree } from './path'
import type { FlatSpan } from './span'

const [INTERNAL, CLIENT, PRODUCER, CONSUMER] = [1, 3, 4, 5]
/** Background work outlives its parent by more than so many nanoseconds, and than this share of the parent's duration. */
const [LEAST_OVERHANG, LEAST_SHARE] = [5e6, 1 / 20]
/** The calls that are looked at for one idle span. */
const CALLS_BESIDE = 16
/** With this span an ASGI server listens for a disconnect while it answers. */
const LISTENER = /\b(http|websocket) receive$/

/** The first index at which an ascending list has at least a value. */
function lowerBound(list: number[], key: (item: number) => number, value: number): number {
  let [low, high] = [0, list.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (key(list[middle] ?? 0) < value) low = middle + 1
    else high = middle
  }
  return low
}

/**
 * Leaves out background work. An internal span without children is idle while a call beside it runs: reactive frameworks
 * make a call the sibling of the span that waits for it.
 */
export function awaitedIn({ start, length, children }: Tree, spans: readonly FlatSpan[]): Awaited {
  const from = (i: number): number => start[i] ?? 0
  const lasts = (i: number): number => length[i] ?? 0
  const to = (i: number): number => from(i) + lasts(i)
  const middle = (i: number): number => from(i) + lasts(i) / 2
  const kind = (i: number): number => spans[i]?.kind ?? 0
  const isIdle = (i: number): boolean =>
    kind(i) <= INTERNAL && !children[i]?.some((child) => kind(child) !== CONSUMER)

  const isBackground = (child: number, parent: number): boolean => {
    // The callee of a client outlives a timeout, and the clocks of two services may differ.
    if (kind(parent) === CLIENT || kind(parent) === PRODUCER) return false
    const isLocal = spans[child]?.resource.service === spans[parent]?.resource.service
    const overhang = isLocal ? to(child) - to(parent) : lasts(child) - lasts(parent)
    return overhang > Math.max(LEAST_OVERHANG, lasts(parent) * LEAST_SHARE)
  }

  return (parent) => {
    const all = children[parent]?.filter((child) => !isBackground(child, parent)) ?? []
    if (all.length < 2 || !all.some(isIdle)) return { active: all, idle: [] }
    const siblings = all.filter((i) => kind(i) !== CONSUMER).sort((a, b) => middle(a) - middle(b))
    const calls = siblings.filter((i) => !isIdle(i))
    const isBeside = (i: number): boolean => {
      // Some instrumentations record calls to models as internal spans.
      const others = LISTENER.test(spans[i]?.name ?? '') ? siblings : calls
      const first = lowerBound(others, middle, from(i))
      return others.slice(first, first + CALLS_BESIDE).some((other) => {
        const overlap = Math.min(to(other), to(i)) - Math.max(from(other), from(i))
        return other !== i && overlap > 0 && overlap >= lasts(other) / 2
      })
    }
    const idle = new Set(all.filter((i) => isIdle(i) && isBeside(i)))
    return { active: all.filter((i) => !idle.has(i)), idle: [...idle] }
  }
}
