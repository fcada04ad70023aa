/**
 * Finds handled exceptions: those after which a span has recorded another. A query reads the first event that passes its filter, so
 * it takes a filter without them to read the exception that ended a span.
 */
import type { Value } from '../api/metrics'
import { repeats } from '../semconv/error'
import { allOf, anyOf, fitting, plainPattern, quote } from '../traceql'
import type { Count } from './count'
import { label, MESSAGE, STATUS, THROWN, TYPE } from './labels'
import { template } from './template'

/** The exceptions with one type and one beginning of the message. A negation would not match those that lack either. */
export interface Exception {
  is: string
  isNot: string
}

const PREFIX = 60
/** Each probe asks for the spans that have one exception of some candidates, and one that is none of these. */
const PROBES = [1, 2, 4]
const PROBED = 1000
/** The bytes of a URL for the candidates of one probe, and for the handled exceptions, which every query has. */
const [PROBE_BYTES, HANDLED_BYTES] = [4500, 1500]

/** Undefined if nothing selects it. */
function exceptionOf({ labels, literals }: Value): Exception | undefined {
  const prefix = [...(template(label(labels, MESSAGE))[0]?.text ?? '')].slice(0, PREFIX).join('')
  const terms = [
    ...(label(labels, TYPE) ? [[TYPE, '=', '!=', literals[TYPE]]] : []),
    ...(prefix ? [[MESSAGE, '=~', '!~', quote(`${plainPattern(prefix)}.*`)]] : []),
  ]
  if (terms.length === 0) return undefined
  return {
    is: allOf(...terms.map(([field, is, , value]) => `${field} ${is} ${value}`)),
    isNot: `(${terms.map(([field, , isNot, value]) => `${field} = nil || ${field} ${isNot} ${value}`).join(' || ')})`,
  }
}

/** The exceptions that their spans' status messages do not repeat, the most frequent first. */
export function unconfirmed(values: Value[]): Exception[] {
  const found = new Map<string, { exception: Exception; count: number }>()
  for (const one of values) {
    const [status = '', type = '', message = ''] = [STATUS, TYPE, MESSAGE].map((key) =>
      label(one.labels, key),
    )
    const exception = repeats(status, { type, message }) ? undefined : exceptionOf(one)
    if (exception)
      found.set(exception.is, { exception, count: (found.get(exception.is)?.count ?? 0) + one.value })
  }
  return [...found.values()].sort((a, b) => b.count - a.count).map(({ exception }) => exception)
}

export const noneOf = (exceptions: Exception[]): string =>
  allOf(THROWN, ...exceptions.map(({ isNot }) => isNot))

/** Divides candidates so that any two of the first seven, and most others, are apart in some probe. */
export const probesOf = (candidates: Exception[]): Exception[][] =>
  PROBES.map((bit) =>
    fitting(
      candidates.filter((_, i) => ((i % 7) + 1) & bit),
      ({ is, isNot }) => is + isNot,
      PROBE_BYTES,
    ),
  ).filter((some) => some.length > 0)

/** The `known` handled exceptions, and those among `values`, which `count` has counted without the known ones. */
export async function findHandled(count: Count, values: Value[], known: Exception[]): Promise<Exception[]> {
  const isNew = ({ is }: Exception): boolean => known.every((other) => other.is !== is)
  const followed = await Promise.all(
    probesOf(unconfirmed(values).filter(isNew)).map((some) =>
      // The labels come from the event that the earliest filter has matched.
      count(
        [THROWN, anyOf(some.map(({ is }) => is)), noneOf([...known, ...some])],
        [STATUS, TYPE, MESSAGE],
        PROBED,
      ),
    ),
  )
  return fitting(
    [...known, ...unconfirmed(followed.flat()).filter(isNew)],
    ({ isNot }) => isNot,
    HANDLED_BYTES,
  )
}
