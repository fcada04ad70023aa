import type { Attribute, SpanDetails } from './model'
import type { FlatSpan } from './span'

/** The parts of OTLP JSON that are read here. Ids are base64 in answers of the server and hex in files. */
export interface OtlpValue {
  stringValue?: string
  intValue?: string | number
  doubleValue?: number | string
  boolValue?: boolean
  bytesValue?: string
  arrayValue?: { values?: OtlpValue[] }
  kvlistValue?: { values?: OtlpAttribute[] }
}
export interface OtlpAttribute {
  key?: string
  value?: OtlpValue
  /** In the details of a span: the bytes of a value that the answer has cut, and `json` if it is no string. */
  size?: number
  encoding?: string
}
export interface OtlpSpan {
  traceId?: string
  spanId?: string
  parentSpanId?: string
  traceState?: string
  name?: string
  kind?: string | number
  startTimeUnixNano?: string | number
  endTimeUnixNano?: string | number
  attributes?: OtlpAttribute[]
  events?: { name?: string; timeUnixNano?: string | number; attributes?: OtlpAttribute[] }[]
  links?: { traceId?: string; spanId?: string; attributes?: OtlpAttribute[] }[]
  status?: { code?: string | number; message?: string }
}
export interface OtlpResourceSpans {
  resource?: { attributes?: OtlpAttribute[] }
  scopeSpans?: {
    scope?: { name?: string; version?: string; attributes?: OtlpAttribute[] }
    spans?: OtlpSpan[]
  }[]
}
export interface TraceAnswer {
  trace?: { resourceSpans?: OtlpResourceSpans[] }
  resourceSpans?: OtlpResourceSpans[]
  batches?: OtlpResourceSpans[]
  status?: string
  message?: string
}

export const KINDS = ['unspecified', 'internal', 'server', 'client', 'producer', 'consumer']

export const isError = (span: OtlpSpan): boolean =>
  span.status?.code === 'STATUS_CODE_ERROR' || span.status?.code === 2

export const statusOf = (span: OtlpSpan): string =>
  isError(span) ? 'error' : /OK$|^1$/.test(String(span.status?.code)) ? 'ok' : 'unset'

/** Times are digits, or nothing. */
export const nanos = (time: string | number | undefined): bigint =>
  /^\d+$/.test(String(time ?? '')) ? BigInt(time ?? 0) : 0n

export const kindOf = (span: OtlpSpan): string =>
  typeof span.kind === 'number'
    ? (KINDS[span.kind] ?? 'unspecified')
    : (span.kind ?? 'SPAN_KIND_UNSPECIFIED').replace('SPAN_KIND_', '').toLowerCase()

/** An id in hex, whether it came as hex or as base64. */
export function hexId(id: string | undefined, bytes: number): string {
  if (!id) return ''
  if (id.length === bytes * 2 && /^[0-9a-f]+$/i.test(id)) return id.toLowerCase()
  try {
    return Array.from(atob(id), (c) => c.charCodeAt(0).toString(16).padStart(2, '0')).join('')
  } catch {
    return ''
  }
}

const scalarText = (value: OtlpValue | undefined): string =>
  String(
    value?.stringValue ??
      value?.intValue ??
      value?.doubleValue ??
      value?.boolValue ??
      value?.bytesValue ??
      '',
  )

/** JSON in which integers keep all 64 bits, and have no quotes. */
function jsonText(value: OtlpValue | undefined): string {
  if (value?.arrayValue) return `[${(value.arrayValue.values ?? []).map(jsonText).join(',')}]`
  if (value?.kvlistValue) {
    const pairs = (value.kvlistValue.values ?? []).map(
      (a) => `${JSON.stringify(a.key ?? '')}:${jsonText(a.value)}`,
    )
    return `{${pairs.join(',')}}`
  }
  const text = value?.stringValue ?? value?.bytesValue
  return text === undefined ? scalarText(value) || 'null' : JSON.stringify(text)
}

const typeOf = (value: OtlpValue | undefined): Attribute['type'] => {
  if (value?.intValue !== undefined) return 'int'
  if (value?.doubleValue !== undefined) return 'double'
  if (value?.boolValue !== undefined) return 'bool'
  if (value?.arrayValue) return 'array'
  if (value?.kvlistValue) return 'map'
  return value?.bytesValue !== undefined ? 'bytes' : 'string'
}

export const valueText = (value: OtlpValue | undefined): string =>
  value?.arrayValue || value?.kvlistValue ? jsonText(value) : scalarText(value)

const attributes = (list: OtlpAttribute[] | undefined, scope: string): Attribute[] =>
  (list ?? [])
    .map(({ key = '', value, size, encoding }): Attribute => ({
      key,
      value: valueText(value),
      type: encoding ? 'map' : typeOf(value),
      ...(size ? { rest: { size, scope } } : {}),
    }))
    .sort((a, b) => (a.key < b.key ? -1 : 1))

/** Nanoseconds from one time to another. The difference fits a double, the times do not. */
const after = (start: bigint, time: string | number | undefined): number => Number(nanos(time) - start)

/** Everything about a span, as the page shows it. */
export function details(index: number, flat: FlatSpan): SpanDetails {
  const span = flat.read()
  const { scope, resource } = flat
  return {
    index,
    traceId: hexId(span.traceId, 16),
    id: flat.id,
    parentId: flat.parent,
    name: flat.name,
    service: resource.service,
    kind: kindOf(span),
    status: statusOf(span),
    statusMessage: span.status?.message ?? '',
    startNanos: String(flat.start),
    traceState: span.traceState ?? '',
    attributes: attributes(span.attributes, 'span'),
    resource: attributes(resource.read(), 'resource'),
    scope: attributes(
      [
        { key: 'name', value: { stringValue: scope.name } },
        { key: 'version', value: { stringValue: scope.version } },
        ...scope.attributes,
      ],
      'instrumentation',
    ).filter((a) => a.value !== ''),
    events: (span.events ?? []).map((event, i) => ({
      name: event.name ?? '',
      at: after(flat.start, event.timeUnixNano),
      attributes: attributes(event.attributes, `event:${i}`),
    })),
    links: (span.links ?? []).map((link, i) => ({
      traceId: hexId(link.traceId, 16),
      spanId: hexId(link.spanId, 8),
      attributes: attributes(link.attributes, `link:${i}`),
    })),
  }
}
