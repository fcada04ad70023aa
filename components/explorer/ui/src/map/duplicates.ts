/** Finds services in which an ORM and its driver both report each query. */
import { search, type FoundSpan } from '../api/search'
import { inMatchingTraces } from '../query'
import type { Range } from '../range'
import { DATABASE, DATABASE_CALLS, ofSpan } from '../semconv/conditions'
import { DATABASE_NAME, DATABASE_SYSTEM, HOST } from '../semconv/table'
import { firstValue } from './callees'

const [SCOPE, PARENT] = ['instrumentation:name', 'span:parentID']
const NAMES = [...HOST, ...DATABASE_NAME]
const TRACES = 100

export interface DuplicateQueries {
  service: string
  system: string
  /** The instrumentation scopes of the two spans, if they differ. */
  libraries: string[]
}

const endMs = ({ startMs, duration }: FoundSpan): number => startMs + duration / 1e6

/** Concurrent queries overlap too, but come from one library, which names the databases of both or of neither. */
function isSameQuery(outer: FoundSpan, inner: FoundSpan): boolean {
  const agree = (keys: string[]): boolean => firstValue(outer, keys) === firstValue(inner, keys)
  return (
    (agree([PARENT]) || inner.values.get(PARENT) === outer.id) &&
    outer.service === inner.service &&
    outer.startMs <= inner.startMs &&
    endMs(inner) <= endMs(outer) &&
    agree(DATABASE_SYSTEM) &&
    (!agree([SCOPE]) || !firstValue(outer, NAMES) !== !firstValue(inner, NAMES))
  )
}

/** Looks at the newest traces that have a database call. */
export async function findDuplicateQueries(
  query: string,
  range: Range,
  signal: AbortSignal,
): Promise<DuplicateQueries[]> {
  const columns = [SCOPE, PARENT, ...DATABASE, ...ofSpan(NAMES)]
  const { traces } = await search(
    inMatchingTraces(query, DATABASE_CALLS),
    range,
    { limit: TRACES, columns },
    signal,
  )
  const found = new Map<string, DuplicateQueries>()
  for (const { spans } of traces) {
    for (const inner of spans) {
      const outer = spans.find((other) => isSameQuery(other, inner))
      const system = firstValue(inner, DATABASE_SYSTEM)
      if (!outer || !system) continue
      const scopes = new Set([outer, inner].flatMap((span) => firstValue(span, [SCOPE]) || []))
      found.set(`${system} ${inner.service}`, {
        service: inner.service,
        system,
        libraries: scopes.size > 1 ? [...scopes] : [],
      })
    }
  }
  return [...found.values()]
}
