import { FLAG, has, type TraceData } from './model'
import { KINDS } from './otlp'
import type { FlatSpan, Resource } from './span'

/** Some SDKs take timestamps in whole milliseconds. */
const TOLERANCE = 1e6

const identities = new WeakMap<Resource, string>()

/** Each batch of a process has its own copy of the resource, with the attributes in any order. */
function identityOf(resource: Resource): string {
  const attributes = (): string[] => resource.read().map((attribute) => JSON.stringify(attribute))
  const identity = identities.get(resource) ?? [resource.service, ...attributes().sort()].join()
  identities.set(resource, identity)
  return identity
}

/** Whether the clocks of a span and its parent disagree. The spans of one resource have one clock. */
export const isSkewed = (span: FlatSpan, parent: FlatSpan): boolean =>
  isImplausible(span, parent) && identityOf(span.resource) !== identityOf(parent.resource)

/** A child starts before its parent, or serves a call that has already ended. A consumer may well start polling before the message is sent. */
function isImplausible(span: FlatSpan, parent: FlatSpan): boolean {
  if (span.start === 0n || parent.start === 0n) return false
  if (Number(parent.start - span.start) > TOLERANCE) return KINDS[span.kind] !== 'consumer'
  const call = KINDS[parent.kind] === 'client' && KINDS[span.kind] === 'server'
  // A server may get to a request after its client has timed out.
  return call && !parent.error && parent.end !== 0n && Number(span.start - parent.end) > TOLERANCE
}

/** The least offset between the two clocks that explains a skewed span, in nanoseconds; negative if its clock is behind. */
export function skewOf(trace: TraceData, index: number): number {
  const parent = trace.parent[index] ?? 0
  const offset = (trace.start[index] ?? 0) - (trace.start[parent] ?? 0)
  return offset < 0 ? offset : offset - (trace.length[parent] ?? 0)
}

/** The time that the trace covers without its skewed subtrees, and the span with the largest skew, or -1. */
export function skewSummary(trace: TraceData): { from: number; to: number; worst: number } {
  let [from, to, worst, skipUntil] = [Infinity, 0, -1, 0]
  for (let i = 0; i < trace.count; i++) {
    if (has(trace, i, FLAG.skew)) {
      if (worst < 0 || Math.abs(skewOf(trace, i)) > Math.abs(skewOf(trace, worst))) worst = i
      skipUntil = Math.max(skipUntil, trace.end[i] ?? 0)
    }
    if (i < skipUntil || has(trace, i, FLAG.badTime)) continue
    from = Math.min(from, trace.start[i] ?? 0)
    to = Math.max(to, (trace.start[i] ?? 0) + (trace.length[i] ?? 0))
  }
  return { from: Math.min(from, to), to, worst }
}
