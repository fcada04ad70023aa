// The routes that give a trace in parts: its summary, pages of children, and details.
import { apiUrl, fetchText } from '../../api/client'
import { parseResponse } from '../../api/http'
import type { Status } from '../../api/partial'
import { readJson } from '../json'
import type { Attribute, SpanDetails } from '../model'
import { tracePath } from '../open'
import { details, valueText, type OtlpAttribute, type OtlpSpan, type OtlpValue } from '../otlp'

/** A span without its attributes. */
export interface Row {
  /** Tells spans with one ID apart. */
  ref: string
  spanId: string
  service: string
  name: string
  startTimeUnixNano: string
  durationNanos: string
  selfNanos: string
  status: string
  childCount: number
  descendantCount: number
  descendantErrorCount: number
  cycle?: boolean
  /** It has a model or tokens. */
  llm?: object
  /** It stands for a parent that is not in the trace. */
  missing?: boolean
  /** With ancestors: the group that it would be folded into, and the page that begins with it. */
  group?: string
  cursor?: string
}

/** Siblings with one service and name. */
export interface Group {
  group: string
  service: string
  name: string
  spanCount: number
  errorCount: number
  descendantCount: number
  descendantErrorCount: number
  startTimeUnixNano: string
  endTimeUnixNano: string
  durationNanos: string
  minDurationNanos: string
  maxDurationNanos: string
}

export interface Answer extends Status {
  spanCount: number
  nextCursor?: string
}

export interface Summary extends Answer {
  traceId: string
  rootService: string
  rootSpanName: string
  startTimeUnixNano: string
  durationNanos: string
  errorCount: number
  orphanCount: number
  criticalPath: (Row & { criticalNanos: string })[]
  criticalPathCount: number
  services: { service: string; spanCount: number; errorCount: number }[]
  serviceCount: number
  slowestSpans: Row[]
  errorSpans: Row[]
  llmSpanCount: number
  models: { model: string; spanCount: number; inputTokens: number; outputTokens: number }[]
  modelCount: number
}

export interface Children extends Answer {
  childCount: number
  spans: Row[]
  groups?: Group[]
}

export interface Spans<T> extends Answer {
  spans: (Row & T)[]
}

type Detailed = Omit<OtlpSpan, 'status'> & {
  statusMessage?: string
  /** Only if the answer has cut them. */
  statusMessageSize?: number
  nameSize?: number
  resource?: { attributes?: OtlpAttribute[] }
  scope?: { name?: string; version?: string; attributes?: OtlpAttribute[] }
  omitted?: Record<string, number>
}

interface Range extends Answer {
  value: string
  encoding?: string
  nextOffset?: number
}

export type Query = Record<string, string | number | undefined>

/** The largest answer that the server gives. */
const MAX_BYTES = 32 * 2 ** 20
/** The largest page that the server gives. */
export const MAX_PAGE = 1000
export const RANGE_BYTES = 2 ** 20

export const utf8Length = (text: string): number => new TextEncoder().encode(text).length

function readDetails(
  traceId: string,
  { status, resource = {}, scope = {}, ...row }: Row & Detailed,
): SpanDetails[] {
  // The server gives their ranges under these keys. They are no text that a search for an attribute would find.
  const long = [
    { key: 'span:name', value: { bytesValue: row.name }, size: row.nameSize ?? 0 },
    {
      key: 'span:statusMessage',
      value: { bytesValue: row.statusMessage ?? '' },
      size: row.statusMessageSize ?? 0,
    },
  ].filter(({ size }) => size > 0)
  const span: OtlpSpan = {
    ...row,
    attributes: [...long, ...(row.attributes ?? [])],
    traceId,
    status: { code: `STATUS_CODE_${status.toUpperCase()}`, message: row.statusMessage ?? '' },
  }
  const omitted = Object.values(row.omitted ?? {}).reduce((sum, n) => sum + n, 0)
  const { spans } = readJson({ resourceSpans: [{ resource, scopeSpans: [{ scope, spans: [span] }] }] })
  return spans.map((flat) => ({ ...details(0, flat), omitted }))
}

/** The requests for one trace. `onAnswer` sees every answer. */
export class TraceApi {
  constructor(
    private readonly id: string,
    private readonly onAnswer: (answer: Answer) => void,
  ) {}

  async get<T extends Answer>(
    route: string,
    query: Query,
    signal: AbortSignal,
    keys: string[] = [],
  ): Promise<T> {
    const url = new URL(apiUrl(`${tracePath(this.id)}/${route}`, query))
    for (const key of keys) url.searchParams.append('key', key)
    const answer = parseResponse<T>(url.href, await fetchText(url.href, signal))
    this.onAnswer(answer)
    return answer
  }

  /** Up to 100 spans by `ref`, with values cut at `maxValueBytes` unless that is 0. With `keys`, only those attributes. */
  async details(
    refs: string[],
    maxValueBytes: number,
    signal: AbortSignal,
    keys: string[] = [],
  ): Promise<Map<string, SpanDetails>> {
    const found = new Map<string, SpanDetails>()
    let cursor: string | undefined
    do {
      const query: Query = { span: refs.join(','), maxValueBytes, maxBytes: MAX_BYTES, cursor }
      const page: Spans<Detailed> = await this.get('spans', query, signal, keys)
      for (const span of page.spans) for (const read of readDetails(this.id, span)) found.set(span.ref, read)
      cursor = page.nextCursor
    } while (cursor)
    return found
  }

  /** The first spans of the trace, with the beginnings of some attributes. */
  async firstSpans(
    most: number,
    keys: string[],
    signal: AbortSignal,
  ): Promise<{ spans: [Row, SpanDetails][]; isComplete: boolean }> {
    const spans: [Row, SpanDetails][] = []
    let cursor: string | undefined
    do {
      const query: Query = { limit: Math.min(MAX_PAGE, most - spans.length), maxValueBytes: 1024, cursor }
      const page: Spans<Detailed> = await this.get('spans', query, signal, keys)
      for (const row of page.spans) for (const read of readDetails(this.id, row)) spans.push([row, read])
      cursor = page.nextCursor
    } while (cursor && spans.length < most)
    return { spans, isComplete: !cursor }
  }

  /** An attribute of which the beginning was loaded, with the next range of its value. */
  async extend(ref: string, item: Attribute, signal: AbortSignal): Promise<Attribute> {
    const { rest, ...whole } = item
    const query = {
      span: ref,
      attribute: item.key,
      scope: rest?.scope,
      offset: utf8Length(item.value),
      length: RANGE_BYTES,
      maxBytes: MAX_BYTES,
    }
    const range = await this.get<Range>('spans', query, signal)
    const value = item.value + range.value
    if (range.nextOffset !== undefined) return { ...item, value }
    return { ...whole, value: range.encoding ? valueText(JSON.parse(value) as OtlpValue) : value }
  }
}
