// Finds trace and span IDs in what people paste: log lines, headers, URLs, and the API's base64.

const MAX_CANDIDATES = 4
/** Between a key and its value: `=`, `: `, `":"`, `\":\"`, `=>`, `[`, a space. */
const ASSIGN = String.raw`[\\"'\s]*(?:=>|[:=[]|\s)[\\"'\s]*`
const VALUE = String.raw`([\w+/-]+={0,2})`
const TRACE_KEY = new RegExp(String.raw`(dd\.|datadog-)?(?:trace[-_. ]?id|\btrace)${ASSIGN}${VALUE}`, 'gi')
const SPAN_KEY = new RegExp(String.raw`(?<!parent[-_. ]?)(?:span[-_. ]?id|\bspan)${ASSIGN}${VALUE}`, 'gi')
/** W3C's `traceparent`, B3, Jaeger's `uber-trace-id`, Spring's log pattern: a trace ID, then a span ID. */
const PAIRS = [
  /\b00-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2}\b/i,
  /(?<![\w-])([0-9a-f]{32}|[0-9a-f]{16})[-,]([0-9a-f]{16})(?!\w)/i,
  /\b([0-9a-f]{13,32}):([0-9a-f]{1,16}):[0-9a-f]{1,16}:\d/i,
]
const X_RAY = /\b1-([0-9a-f]{8})-([0-9a-f]{24})\b/i
const IN_URL = /\/traces?\/([0-9a-f]{13,32})\b/i
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

/** Without a terminal's colour codes, characters without width that chat tools add, and a URL's percent-encoding. */
const clean = (text: string): string =>
  text
    .slice(0, 100_000)
    .replace(/\p{Cc}\[[\d;]*m|\p{Cf}/gu, '')
    .replace(/%([2-7][0-9a-f])/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)))
    .trim()

/** One ID in hex, from hex, base64 or a UUID. */
function decode(value: string, shortest: number): string | undefined {
  const hex = UUID.test(value) ? value.replaceAll('-', '') : value.replace(/^0x/i, '')
  if (/^[0-9a-f]{1,32}$/i.test(hex)) return hex.length >= shortest ? hex.toLowerCase() : undefined
  if (!/^([\w+/-]{22}==|[\w+/-]{11}=)$/.test(value)) return undefined
  const bytes = atob(value.replaceAll('-', '+').replaceAll('_', '/'))
  return Array.from(bytes, (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join('')
}

const pairIn = (text: string): string[] =>
  PAIRS.map((pattern) => pattern.exec(text))
    .find(Boolean)
    ?.slice(1) ?? []

/** A trace ID as logs have it. The API leaves out leading zeros, and takes capitals. Other text stays as it is. */
export const fullTraceId = (id: string): string =>
  /^[0-9a-f]{1,32}$/i.test(id) ? id.toLowerCase().padStart(32, '0') : id

const distinct = (ids: (string | undefined)[]): string[] =>
  [...new Set(ids.flatMap((id) => id?.toLowerCase().padStart(32, '0') ?? []))].slice(0, MAX_CANDIDATES)

/** IDs that the text itself calls trace IDs. */
export function labelledTraceIds(pasted: string): string[] {
  const text = clean(pasted)
  const labelled = [...text.matchAll(TRACE_KEY)].flatMap(([, datadog, value = '']) => [
    // Datadog logs the lower 64 bits in decimal.
    datadog && /^\d{1,20}$/.test(value) ? BigInt(value).toString(16) : undefined,
    decode(value.replace(/\/.*[^=]$/, ''), 8),
  ])
  return distinct([...labelled, pairIn(text)[0], X_RAY.exec(text)?.slice(1).join(''), IN_URL.exec(text)?.[1]])
}

/** What may be the trace ID in a text, the most likely first, as 32 hex digits. */
export function traceIdsIn(pasted: string): string[] {
  const labelled = labelledTraceIds(pasted)
  if (labelled.length > 0) return labelled
  const text = clean(pasted)
  // Searches print IDs without leading zeros.
  const alone = decode(text.replace(/^["'`<([]+|["'`>)\],.;]+$/g, ''), 13)
  const span = spanIdIn(text)
  const within = [
    /(?<![0-9a-f])[0-9a-f]{32}(?![0-9a-f])/gi,
    /(?<![\w+/])[\w+/]{22}==/g,
    /\b(?!\d+\b)[0-9a-f]{16}\b/gi,
  ]
    .flatMap((pattern) => text.match(pattern) ?? [])
    .map((value) => decode(value, 16))
  return distinct([alone, ...within.filter((id) => id !== span)])
}

/** The ID that the text calls a span ID, as 16 hex digits. */
export function spanIdIn(pasted: string): string | undefined {
  const text = clean(pasted)
  const labelled = [...text.matchAll(SPAN_KEY)].map(([, value = '']) => decode(value, 8))
  return [...labelled, pairIn(text)[1]]
    .find((id) => id !== undefined && id.length <= 16)
    ?.toLowerCase()
    .padStart(16, '0')
}
