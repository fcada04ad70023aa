// The values in the columns of search results, and their order.
import type { FoundTrace } from '../api/search'
import { mainSpan } from './links'

/** Keys of results have no scope. */
export const bareKey = (column: string): string =>
  column.replace(/^(span|resource|event|link|instrumentation)?\./, '').replace(/^"(.*)"$/, '$1')

/** The values that the matched spans have. The server calls a missing one `nil`. */
export const matchedValues = (trace: FoundTrace, column: string): string =>
  [...new Set(trace.spans.map((span) => span.values.get(bareKey(column)) ?? ''))]
    .filter((value) => value && value !== 'nil')
    .join(', ')

export const valuesOf = (trace: FoundTrace, column: string): string =>
  matchedValues(trace, column) || (trace.rootValues?.get(column) ?? '')

/** Both are empty while the root has not arrived. */
export const endpointOf = ({
  endpoint,
  rootService,
  rootName,
}: FoundTrace): { service: string; name: string } => endpoint ?? { service: rootService, name: rootName }

export const traceName = (trace: FoundTrace): string =>
  endpointOf(trace).name || trace.spans[0]?.name || trace.id

/** The first digits, without the zeros that pad an ID of 64 bits. */
export const shortId = (id: string): string => id.replace(/^0{16}/, '').slice(0, 8)

const FIXED = new Map<string, (trace: FoundTrace) => string | number>([
  [':start', (trace) => trace.startMs],
  [':id', (trace) => shortId(trace.id)],
  [':trace', traceName],
  [':duration', (trace) => trace.duration],
  [':matched', (trace) => mainSpan(trace)?.name ?? ''],
  [':spans', (trace) => trace.spanCount],
])

/** `sort` is a fixed column or an attribute, with `-` in front for descending order. Missing values come last. */
export function sortTraces(traces: FoundTrace[], sort: string): FoundTrace[] {
  const key = sort.replace(/^-/, '')
  const valueOf = FIXED.get(key) ?? ((trace: FoundTrace) => valuesOf(trace, key))
  const rows = traces.map((trace) => ({ trace, value: valueOf(trace) }))
  const isNumeric = rows.every(({ value }) => !Number.isNaN(Number(value)))
  const { compare } = new Intl.Collator('en', { numeric: key !== ':id' })
  const order = (a: string | number, b: string | number): number =>
    isNumeric ? Number(a) - Number(b) : compare(String(a), String(b))
  return rows
    .sort(
      ({ value: a }, { value: b }) =>
        Number(a === '') - Number(b === '') || order(a, b) * (key === sort ? 1 : -1),
    )
    .map(({ trace }) => trace)
}
