/** Reads and changes TraceQL as text, as far as the page needs it. The server alone decides what is valid. */

/** The same text with everything in quotes and comments blanked out, so that operators can be looked for. */
export function mask(query: string): string {
  return query.replace(/"(?:\\.|[^"\\])*"?|`[^`]*`?|\/\*[\s\S]*?(?:\*\/|$)/g, (part) =>
    '_'.repeat(part.length),
  )
}

const METRICS = /\|\s*(?:rate|count_over_time|(?:min|max|avg|sum|quantile|histogram)_over_time|compare)\s*\(/

/** The query without hints and metrics functions, and its hints. */
export function splitQuery(query: string): { spans: string; hints: string; metrics: boolean } {
  const masked = mask(query)
  const hintsAt = /(?:\bwith\s*\([^()]*\)\s*)+$/.exec(masked)?.index ?? query.length
  const metricsAt = METRICS.exec(masked)?.index ?? -1
  return {
    spans: query.slice(0, metricsAt >= 0 ? metricsAt : hintsAt).trim() || '{}',
    hints: query.slice(hintsAt).trim(),
    metrics: metricsAt >= 0,
  }
}

/** Pipelines in parentheses take no further stage. */
const takesStages = (spans: string): boolean =>
  !/\([^()]*(?:\([^()]*\)[^()]*)*\|(?!\|)/.test(mask(spans).replace(/\|\|/g, '  '))

/** What is sent to the search: the query without a metrics function, and with more attributes. */
export function searchQuery(query: string, attributes: string[]): string {
  const { spans, hints } = splitQuery(query)
  const select = takesStages(spans) ? ` | select(${attributes.join(', ')})` : ''
  return `${spans}${select} ${hints}`.trim()
}

/** The query's spans, narrowed by another condition and given to a metrics function. */
export function metricsQuery(query: string, condition: string, metrics: string): string {
  return `${narrow(splitQuery(query).spans, condition)} | ${metrics}`
}

/** One filter stays one filter; anything else gets a further stage. */
export function narrow(spans: string, condition: string): string {
  if (condition === '') return spans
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
}

/** The conditions of a query that is one filter of conditions joined by `&&`; null for any other. */
export function readConditions(query: string): Condition[] | null {
  const { spans, hints, metrics } = splitQuery(query)
  const masked = mask(spans)
  if (hints || metrics || !/^\{[^{}|()]*\}$/.test(masked)) return null
  if (/^\{\s*(true)?\s*\}$/.test(masked)) return []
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

export const writeConditions = (conditions: Condition[]): string =>
  conditions.length === 0 ? '' : `{ ${conditions.map(conditionText).join(' && ')} }`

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

/** The query with one more condition, however it looks. */
export function addCondition(query: string, condition: Condition): string {
  const { spans, hints } = splitQuery(query)
  const known = readConditions(query)
  if (known?.some((c) => conditionText(c) === conditionText(condition))) return query
  return `${narrow(spans, conditionText(condition))} ${hints}`.trim()
}

/** Where the server found an error: the word that begins there. */
export function errorPlace(query: string, message: string): { from: number; to: number } | null {
  const found = /line (\d+), col (\d+)/.exec(message)
  if (!found) return null
  const lines = query.split('\n')
  const line = Number(found[1])
  if (line < 1 || line > lines.length) return null
  const from = lines.slice(0, line - 1).reduce((sum, l) => sum + l.length + 1, 0) + Number(found[2]) - 1
  if (from < 0 || from >= query.length) return null
  return { from, to: from + (/^[\w.:-]+|^./s.exec(query.slice(from))?.[0].length ?? 1) }
}
