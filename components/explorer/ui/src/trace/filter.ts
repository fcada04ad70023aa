// Evaluates typed conditions, such as `duration > 2s` or `http.route=/cart`, on the spans of one trace.
import { matches, type Term } from '../condition'
import { hexId, KINDS, statusOf, valueText, type OtlpAttribute, type OtlpValue } from './otlp'
import type { FlatSpan, Resource } from './span'

type Values = (string | number)[]

const INTRINSICS: Record<string, (span: FlatSpan) => Values> = {
  duration: (span) => [Number(span.end - span.start)],
  name: (span) => [span.name],
  kind: (span) => [KINDS[span.kind] ?? ''],
  status: (span) => [span.error ? 'error' : statusOf(span.read())],
  statusMessage: (span) => [span.read().status?.message ?? ''],
  'span:id': (span) => [span.id],
  'span:parentID': (span) => [span.parent],
  'event:name': (span) =>
    span.events.length > 0 ? (span.read().events ?? []).map(({ name = '' }) => name) : [],
  'link:traceID': (span) =>
    span.linked ? (span.read().links ?? []).map(({ traceId }) => hexId(traceId, 16)) : [],
  'link:spanID': (span) =>
    span.linked ? (span.read().links ?? []).map(({ spanId }) => hexId(spanId, 8)) : [],
  'instrumentation:name': (span) => [span.scope.name],
  'instrumentation:version': (span) => [span.scope.version],
}

/** Why the terms cannot be evaluated on single spans; empty if they can. */
export function unsupported(terms: Term[]): string {
  const term = terms.find(
    ({ scope, key }) => scope === 'parent' || (scope === 'intrinsic' && !(key in INTRINSICS)),
  )
  return term ? `${term.attribute} is not supported within a trace.` : ''
}

/** An array matches if one of its elements does. */
const elements = (value: OtlpValue | undefined): Values =>
  value === undefined ? [] : (value.arrayValue?.values ?? [value]).map(valueText)

const valuesIn = (list: OtlpAttribute[] | undefined, key: string): Values =>
  elements(list?.find((item) => item.key === key)?.value)

/** Reads the values that a term is about. A key without a scope is looked up in the span, its resource and its events. */
function reader({ scope, key }: Term): (span: FlatSpan) => Values {
  const resources = new Map<Resource, Values>()
  const own = (span: FlatSpan): Values => elements(span.attribute(key))
  const resource = (span: FlatSpan): Values => {
    const values = resources.get(span.resource) ?? valuesIn(span.resource.read(), key)
    resources.set(span.resource, values)
    return values
  }
  const event = (span: FlatSpan): Values =>
    span.events.length > 0 ? (span.read().events ?? []).flatMap((item) => valuesIn(item.attributes, key)) : []
  const readers: Record<Term['scope'], (span: FlatSpan) => Values> = {
    intrinsic: INTRINSICS[key] ?? (() => []),
    parent: () => [],
    span: own,
    resource,
    event,
    link: (span) =>
      span.linked ? (span.read().links ?? []).flatMap((item) => valuesIn(item.attributes, key)) : [],
    instrumentation: (span) => valuesIn(span.scope.attributes, key),
    any: (span) => [...own(span), ...resource(span), ...event(span)],
  }
  return readers[scope]
}

/** Places of the spans that meet all terms. */
export function filterSpans(terms: Term[], spans: FlatSpan[]): number[] {
  const tests = terms.map((term) => {
    const read = reader(term)
    return (span: FlatSpan): boolean => {
      const values = read(span)
      if (values.length === 0) return matches(term, undefined)
      const passes = (value: string | number): boolean => matches(term, value)
      return term.operator.startsWith('!') ? values.every(passes) : values.some(passes)
    }
  })
  const found: number[] = []
  spans.forEach((span, place) => {
    if (tests.every((test) => test(span))) found.push(place)
  })
  return found
}
