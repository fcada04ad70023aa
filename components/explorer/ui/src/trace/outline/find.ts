// Finds spans in a trace that is not loaded, with a search.
import { search, type FoundSpan } from '../../api/search'
import { parseConditions } from '../../condition'
import { conditionText } from '../../query'
import { searchSeconds } from '../../server'
import { plainPattern, quote } from '../../traceql'
import type { Summary } from './api'

const LISTED = 100

/** Conditions, or a text in the name of a span or its service. */
export async function findSpans(
  summary: Summary,
  text: string,
  signal: AbortSignal,
): Promise<{ spans: FoundSpan[]; count: number }> {
  const parsed = parseConditions(/^\{(?!")(.*)\}$/s.exec(text)?.[1] ?? text)
  if (parsed?.error) throw new Error(parsed.error)
  const pattern = quote(`(?is).*${plainPattern(text)}.*`)
  const condition =
    parsed?.terms?.map(conditionText).join(' && ') ??
    `(name =~ ${pattern} || resource.service.name =~ ${pattern})`
  const start = Math.max(1, Math.floor(Number(summary.startTimeUnixNano) / 1e9))
  const end = start + searchSeconds(Math.ceil(Number(summary.durationNanos) / 1e9) + 2)
  const query = `{ trace:id = "${summary.traceId}" && ${condition} }`
  const [trace] = (await search(query, { start, end }, { limit: 1, spansPerSet: LISTED }, signal)).traces
  const spans = (trace?.spans ?? []).toSorted((a, b) => a.startMs - b.startMs)
  return {
    spans: spans.map((span) => ({ ...span, id: span.id.padStart(16, '0') })),
    count: trace?.matched ?? 0,
  }
}
