/** Reads and changes TraceQL as text, as far as the page needs it. The server alone decides what is valid. */

const QUOTES_AND_COMMENTS = /"(?:\\.|[^"\\])*"?|`[^`]*`?|\/\*[\s\S]*?(?:\*\/|$)|(?<=^|[\s{}()"`])\/\/.*/g

/** The same text with everything in quotes and comments blanked out, so that operators can be looked for. */
export const mask = (query: string): string =>
  query.replace(QUOTES_AND_COMMENTS, (part) => '_'.repeat(part.length))

/** A line comment would swallow the stages that the page appends. */
const withoutComments = (query: string): string =>
  query.replace(QUOTES_AND_COMMENTS, (part) => (part.startsWith('/') ? ' ' : part))

const METRICS = /\|\s*(?:rate|count_over_time|(?:min|max|avg|sum|quantile|histogram)_over_time|compare)\s*\(/g

/** Where the spans of each metrics function are selected. Arithmetic has several, each in parentheses. */
function metricsInputs(masked: string): { from: number; to: number }[] {
  return [...masked.matchAll(METRICS)].map(({ index: to }) => {
    let from = to
    for (let depth = 0; from > 0; from--) {
      if (masked[from - 1] === ')') depth++
      if (masked[from - 1] === '(' && depth-- === 0) break
    }
    return { from, to }
  })
}

/** `body` is the query without hints; `spans` is the body without metrics functions. */
export function splitQuery(typed: string): { body: string; spans: string; hints: string; metrics: boolean } {
  const query = withoutComments(typed)
  const masked = mask(query)
  const hintsAt = /(?:\bwith\s*\([^()]*\)\s*)+$/.exec(masked)?.index ?? query.length
  const [input] = metricsInputs(masked)
  return {
    body: query.slice(0, hintsAt).trim() || '{}',
    spans: query.slice(input?.from ?? 0, input?.to ?? hintsAt).trim() || '{}',
    hints: query.slice(hintsAt).trim(),
    metrics: input !== undefined,
  }
}

/** Whether a text begins as a TraceQL query does: a filter, a stage, or arithmetic on metrics queries. */
export const isTraceQL = (text: string): boolean =>
  /^(?:[({]|[a-z_]+\(|-?[\d.]+\s*[-+*/]\s*\()/.test(withoutComments(text).trim())

/** The query with one more hint. Only the last `with` of a query counts, so it joins that one. */
export function withHint(query: string, hint: string): string {
  const { body, hints } = splitQuery(query)
  return `${body} ${hints ? hints.replace(/\)$/, `, ${hint})`) : `with(${hint})`}`
}

/** Whether a query reads the samplers' recent spans, dropped ones included, instead of the stored traces. */
export const isUnsampled = (query: string): boolean =>
  /\bunsampled\s*=\s*true\b/.test(splitQuery(query).hints)

/** The query with or without that hint. Other hints stay. */
export function withUnsampled(query: string, on: boolean): string {
  const { body, hints } = splitQuery(query)
  const listed = /\(([^()]*)\)$/.exec(hints)?.[1]?.split(',') ?? []
  const others = listed.map((hint) => hint.trim()).filter((hint) => hint && !/^unsampled\b/.test(hint))
  const all = on ? [...others, 'unsampled=true'] : others
  if (all.length > 0) return `${body} with(${all.join(', ')})`
  return body === '{}' ? '' : body
}

/** Whether a query's metrics use sampling weights. Without a hint, that depends on the tenant. */
export function isWeighted(query: string, byDefault: boolean): boolean {
  const hint = /\bextrapolate\s*=\s*(true|false)\b/.exec(splitQuery(query).hints)?.[1]
  return hint ? hint === 'true' : byDefault && !isUnsampled(query)
}

/** Whether a hint lets the server read only a part of the spans. */
export const readsSample = (query: string): boolean =>
  /\b(span_|trace_)?sample\s*=\s*(true|0?\.\d)/.test(splitQuery(query).hints)

/** The query counts each stored span once. */
export function unweighted(query: string): string {
  const { body, hints } = splitQuery(query)
  const own = hints.replace(/\bextrapolate\s*=\s*true\b/g, 'extrapolate=false')
  return /\bextrapolate\s*=\s*false\b/.test(own) ? `${body} ${own}` : withHint(query, 'extrapolate=false')
}

/** Pipelines in parentheses take no further stage. */
export const takesStages = (spans: string): boolean =>
  !/\([^()]*(?:\([^()]*\)[^()]*)*\|(?!\|)/.test(mask(spans).replace(/\|\|/g, '  '))

/** What is sent to the search: the query without a metrics function, and with more attributes. */
export function searchQuery(query: string, attributes: string[]): string {
  const { spans, hints } = splitQuery(query)
  const select = takesStages(spans) ? ` | select(${attributes.join(', ')})` : ''
  return `${spans}${select} ${hints}`.trim()
}

/** The query's spans, narrowed by another condition. Hints stay; a metrics function does not. */
export function spansQuery(query: string, condition = ''): string {
  const { spans, hints } = splitQuery(query)
  return `${narrow(spans, condition)} ${hints}`.trim()
}

/** The query's spans, narrowed by another condition and given to a metrics function. */
export function metricsQuery(query: string, condition: string, metrics: string): string {
  const { spans, hints } = splitQuery(query)
  return `${narrow(spans, condition)} | ${metrics} ${hints}`.trim()
}

export const isFilter = (spans: string): boolean => /^\{[^{}]*\}$/.test(mask(spans))

export const isPipeline = (spans: string): boolean => mask(spans).replaceAll('||', '').includes('|')

/** Reads `{ a } && { b } | { b }`, which has the spans `b` of the traces that have an `a`, and `{ a } && {}`. */
export function splitAnywhere(spans: string): { others: string[]; own: string } | null {
  const masked = mask(spans)
  if (!/^(\{[^{}]*\}\s*&&\s*)+(\{\s*\}|\{[^{}]*\}\s*\|\s*\{[^{}]*\})$/.test(masked)) return null
  const others = [...masked.matchAll(/\{[^{}]*\}/g)].map(({ 0: text, index }) =>
    spans.slice(index, index + text.length),
  )
  const own = others.pop() ?? ''
  return !isPipeline(spans) || others.pop() === own ? { others, own } : null
}

const isEverything = (filter: string): boolean => /^\{\s*(true)?\s*\}$/.test(filter)

const joinAnywhere = (others: string[], own: string): string =>
  `${others.join(' && ')} && ${isEverything(own) ? '{}' : `${own} | ${own}`}`

/** `joinAnywhere` repeats a condition. A URL has room for a longer one only once, as a further stage. */
const MAX_REPEATED = 1500

/** Spansets that select the same traces when joined by `&&`. Null for a pipeline, which cannot be joined. */
export function traceFilters(spans: string): string[] | null {
  const split = splitAnywhere(spans)
  if (!split && isPipeline(spans)) return null
  return (split ? [...split.others, split.own] : [spans]).filter((filter) => !isEverything(filter))
}

/** The spans that meet a condition, in the traces in which the query matches any span. */
export function inMatchingTraces(query: string, condition: string): string {
  const { spans, hints } = splitQuery(query)
  const filters = traceFilters(spans)
  // TraceQL cannot pipe on a combination of pipelines, so a pipeline is narrowed instead.
  if (!filters?.length) return spansQuery(query, condition)
  const all =
    condition.length > MAX_REPEATED
      ? narrow(joinAnywhere(filters, '{}'), condition)
      : joinAnywhere(filters, `{ ${condition} }`)
  return `${all} ${hints}`.trim()
}

/** The same for the spans of an expression with spanset operators. */
export function selectInTraces(query: string, expression: string): string {
  const { spans, hints } = splitQuery(query)
  const filters = traceFilters(spans)
  const traces = filters ? (filters.length > 0 ? [joinAnywhere(filters, '{}')] : []) : [spans]
  return `${[...traces, expression].join(' | ')} ${hints}`.trim()
}

/** One filter stays one filter; anything else gets a further stage. */
export function narrow(spans: string, condition: string): string {
  if (condition === '') return spans
  const split = splitAnywhere(spans)
  if (split && condition.length <= MAX_REPEATED)
    return joinAnywhere(split.others, narrow(split.own, condition))
  const inner = /^\{([^{}]*)\}$/.exec(mask(spans))
  if (!inner) return `${spans} | { ${condition} }`
  const own = spans.slice(1, -1).trim()
  if (own === '' || own === 'true') return `{ ${condition} }`
  return `{ ${/\|\|/.test(inner[1] ?? '') ? `(${own})` : own} && ${condition} }`
}

export interface Condition {
  attribute: string
  operator: string
  value: string
  /** Any span of the trace may meet it, instead of the span that meets the others. */
  anywhere?: boolean
}

/** The conditions of a query that `writeConditions` could have written; null for any other. */
export function readConditions(query: string): Condition[] | null {
  const { spans, hints, metrics } = splitQuery(query)
  if (hints || metrics) return null
  const { others = [], own = spans } = splitAnywhere(spans) ?? {}
  const [ofTrace, ofSpan] = [others.map(readFilter), readFilter(own)]
  if (!ofSpan || ofTrace.some((list) => list?.length !== 1)) return null
  return [...ofTrace.flatMap((list) => list ?? []).map((one) => ({ ...one, anywhere: true })), ...ofSpan]
}

function readFilter(spans: string): Condition[] | null {
  const masked = mask(spans)
  if (!/^\{[^{}|()]*\}$/.test(masked)) return null
  if (isEverything(masked)) return []
  const conditions: Condition[] = []
  let from = 1
  for (const part of masked.slice(1, -1).split('&&')) {
    const found = /^(\s*)(\S+?)(\s*)(=~|!~|!=|>=|<=|=|>|<)(\s*)(\S.*?)\s*$/.exec(part)
    if (!found) return null
    const [, before = '', attribute = '', gap = '', operator = '', gap2 = '', value = ''] = found
    const at = from + before.length
    const valueAt = at + attribute.length + gap.length + operator.length + gap2.length
    conditions.push({
      attribute: spans.slice(at, at + attribute.length),
      operator,
      value: spans.slice(valueAt, valueAt + value.length),
    })
    from += part.length + 2
  }
  return conditions
}

export const conditionText = ({ attribute, operator, value }: Condition): string =>
  `${attribute} ${operator} ${value}`

export function writeConditions(conditions: Condition[]): string {
  const others = conditions.filter(({ anywhere }) => anywhere).map((one) => `{ ${conditionText(one)} }`)
  const own = `{ ${conditions
    .filter(({ anywhere }) => !anywhere)
    .map(conditionText)
    .join(' && ')} }`
  if (others.length > 0) return joinAnywhere(others, own)
  return conditions.length === 0 ? '' : own
}

/** The query's spans, in the traces in which any span meets a condition. */
export function withAnywhere(query: string, condition: string): string {
  const { spans, hints } = splitQuery(query)
  const { others = [], own = spans } = splitAnywhere(spans) ?? {}
  const filters = [...new Set([...others, `{ ${condition} }`])]
  return `${isFilter(own) ? joinAnywhere(filters, own) : `${joinAnywhere(filters, '{}')} | ${own}`} ${hints}`.trim()
}

const OPPOSITE: Record<string, string> = {
  '=': '!=',
  '!=': '=',
  '=~': '!~',
  '!~': '=~',
  '>': '<=',
  '<=': '>',
  '<': '>=',
  '>=': '<',
}

export const invert = (condition: Condition): Condition => ({
  ...condition,
  operator: OPPOSITE[condition.operator] ?? condition.operator,
})

/** The query with one more condition, however it looks. A metrics query keeps its functions. */
export function addCondition(query: string, condition: Condition): string {
  const { body, hints, metrics } = splitQuery(query)
  const text = conditionText(condition)
  if (readConditions(query)?.some((c) => !c.anywhere && conditionText(c) === text)) return query
  if (!metrics) return spansQuery(query, text)
  const narrowed = metricsInputs(mask(body)).reduceRight(
    (all, { from, to }) =>
      `${all.slice(0, from)}${narrow(all.slice(from, to).trim(), text)} ${all.slice(to)}`,
    body,
  )
  return `${narrowed} ${hints}`.trim()
}

/** Where the server found an error: the word that begins there, or the end of the query. */
export function errorPlace(query: string, message: string): { from: number; to: number } | null {
  const found = /line (\d+), col (\d+)/.exec(message)
  if (!found) return null
  const lines = query.split('\n')
  const line = Number(found[1])
  if (line < 1 || line > lines.length) return null
  const from = lines.slice(0, line - 1).reduce((sum, l) => sum + l.length + 1, 0) + Number(found[2]) - 1
  if (from < 0 || from > query.length) return null
  return { from, to: from + (/^[\w.:-]+|^./s.exec(query.slice(from))?.[0].length ?? 1) }
}

/** The attributes in a list that is separated by spaces. Names with spaces stand in quotes. */
export const readAttributes = (text = ''): string[] => text.match(/(?:"(?:\\.|[^"\\])*"|[^\s"])+/g) ?? []
