// Orders failing operations by a sample of failed traces: rollups cannot tell which spans have a failed descendant.
import { groupKey, type Value } from '../api/metrics'
import type { FoundSpan } from '../api/search'
import { isFoundWriter, writesResponse } from '../semconv/writers'

export const OPERATION = ['resource.service.name', 'name']
/** The column that the search for the sample must select, besides the kind. */
export const PARENT = 'span:parentID'

const idOf = ({ id }: FoundSpan): string => id.padStart(16, '0')
const parentOf = ({ values }: FoundSpan): string | undefined => values.get(PARENT)?.padStart(16, '0')
const isKind = ({ values }: FoundSpan, ...kinds: string[]): boolean =>
  kinds.includes(values.get('kind') ?? '')

/**
 * The failed span that takes over a failure. The spans between the two would take whole traces, so without a failed parent it is
 * the shortest of the same service that encloses the span. Nobody waits for a consumer.
 */
function failedAbove(span: FoundSpan, failed: FoundSpan[]): FoundSpan | undefined {
  const parent = failed.find((other) => idOf(other) === parentOf(span))
  if (isKind(span, 'consumer')) return parent && isKind(parent, 'consumer') ? parent : undefined
  if (parent || isKind(span, 'server')) return parent
  const encloses = (other: FoundSpan): boolean =>
    other.service === span.service &&
    !isKind(other, 'client', 'producer') &&
    parentOf(other) !== parentOf(span) &&
    parentOf(other) !== idOf(span) &&
    other.duration > span.duration &&
    other.startMs <= span.startMs &&
    span.startMs <= other.startMs + other.duration / 1e6
  return failed.filter(encloses).sort((a, b) => a.duration - b.duration)[0]
}

export interface Failing extends Value {
  /** In the sample, each of its spans has a failed descendant. */
  isEcho: boolean
}

/** Those with the most failures of their own come first. All failures of an operation that the sample lacks count as its own. */
export function rankFailing(operations: Value[], sample: { spans: FoundSpan[] }[]): Failing[] {
  const seen = new Map<string, { all: number; own: number }>()
  const writers = new Set<string>()
  for (const trace of sample) {
    for (const { service, name } of trace.spans.filter(isFoundWriter)) writers.add(`${service}\0${name}`)
    const spans = trace.spans.filter((span) => !isFoundWriter(span))
    const echoes = new Set(spans.map((span) => failedAbove(span, spans)))
    for (const span of spans) {
      const key = `${span.service}\0${span.name}`
      const { all = 0, own = 0 } = seen.get(key) ?? {}
      seen.set(key, { all: all + 1, own: own + Number(!echoes.has(span)) })
    }
  }
  return operations
    .filter(({ labels }) => {
      const key = groupKey(labels, OPERATION)
      return seen.has(key) || !writesResponse(labels['name'] ?? '', () => writers.has(key))
    })
    .map((operation) => {
      const { all = 1, own = 1 } = seen.get(groupKey(operation.labels, OPERATION)) ?? {}
      return { ...operation, own: (operation.value * own) / all, isEcho: own === 0 }
    })
    .sort((a, b) => b.own - a.own || b.value - a.value)
}
