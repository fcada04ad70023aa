// The JSON of Jaeger's query API, which its UI also downloads.
import { KINDS, valueText, type OtlpAttribute, type OtlpResourceSpans, type OtlpSpan } from '../otlp'
import { anyValue, fromMicros, id, object, objects, text, type Fields } from './fields'

const STATUS_TAGS = ['span.kind', 'error', 'otel.status_code', 'otel.status_description']

const tags = (list: unknown): OtlpAttribute[] =>
  objects(list).map(({ key, type, value }) => ({
    key: text(key),
    value: type === 'int64' ? { intValue: text(value) } : anyValue(value),
  }))

/** Elasticsearch may have some tags as the fields of an object, with `@` for each dot. */
const allTags = (owner: Fields): OtlpAttribute[] => [
  ...tags(owner['tags']),
  ...Object.entries(object(owner['tag'])).map(([key, value]) => ({
    key: key.replaceAll('@', '.'),
    value: anyValue(value),
  })),
]

const tag = (list: OtlpAttribute[], name: string): string =>
  valueText(list.find(({ key }) => key === name)?.value)

function span(fields: Fields): OtlpSpan {
  const traceId = id(fields['traceID'], 16)
  const references = objects(fields['references']).map((reference) => ({
    child: reference['refType'] === 'CHILD_OF',
    traceId: id(reference['traceID'], 16),
    spanId: id(reference['spanID'], 8),
  }))
  const local = references.filter((reference) => reference.traceId === traceId)
  const parent = local.find(({ child }) => child) ?? local[0]
  const all = allTags(fields)
  const code = tag(all, 'error') === 'true' ? 'ERROR' : tag(all, 'otel.status_code')
  return {
    traceId,
    spanId: id(fields['spanID'], 8),
    parentSpanId: parent?.spanId ?? id(fields['parentSpanID'], 8),
    name: text(fields['operationName']),
    kind: Math.max(0, KINDS.indexOf(tag(all, 'span.kind'))),
    startTimeUnixNano: fromMicros(fields['startTime']),
    endTimeUnixNano: fromMicros(fields['startTime'], fields['duration']),
    attributes: all.filter(({ key = '' }) => !STATUS_TAGS.includes(key)),
    events: objects(fields['logs']).map((log) => {
      const attributes = tags(log['fields'])
      return {
        name: tag(attributes, 'event') || 'log',
        timeUnixNano: fromMicros(log['timestamp']),
        attributes: attributes.filter(({ key }) => key !== 'event'),
      }
    }),
    links: references
      .filter((reference) => reference !== parent)
      .map((reference) => ({ traceId: reference.traceId, spanId: reference.spanId })),
    status: {
      code: code === 'ERROR' ? 2 : Number(code === 'OK'),
      message: tag(all, 'otel.status_description'),
    },
  }
}

/** Null if the object is not a Jaeger trace. */
export function fromJaeger(trace: Fields): OtlpResourceSpans[] | null {
  const spans = objects(trace['spans'])
  if (!spans.some((fields) => 'operationName' in fields)) return null
  const byProcess = new Map<unknown, OtlpSpan[]>()
  for (const fields of spans) {
    const process = fields['process'] ?? object(trace['processes'])[text(fields['processID'])]
    const list = byProcess.get(process) ?? []
    byProcess.set(process, list)
    list.push(span(fields))
  }
  return [...byProcess].map(([process, list]) => ({
    resource: {
      attributes: [
        { key: 'service.name', value: anyValue(object(process)['serviceName']) },
        ...allTags(object(process)),
      ],
    },
    scopeSpans: [{ spans: list }],
  }))
}
