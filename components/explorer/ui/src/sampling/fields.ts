/** The forms of policies and of a set's settings. They check nothing: the server says what is invalid. */
import { inputText, inputTime } from '../filter/range-picker'
import type { Problem } from './api'
import { isObject, quoteLargeIntegers, type Json } from './json'

export interface Field {
  path: string
  label: string
  /** `lines` is a list of strings, `code` a query, and an array the values of a select. */
  kind: 'text' | 'number' | 'lines' | 'code' | 'json' | 'time' | 'check' | string[]
  /** What applies while it is empty. */
  fallback?: string
  hint?: string
}

export interface PolicyType {
  help: string
  fields: Field[]
  /** Of a new policy. */
  body: Json
}

const field = (path: string, label: string, kind: Field['kind'], fallback = '', hint = ''): Field => ({
  path,
  label,
  kind,
  fallback,
  hint,
})

const type = (help: string, body: Json, ...fields: Field[]): PolicyType => ({
  help,
  body,
  fields: fields.map((one) => ({ ...one, path: `body.${one.path}` })),
})

const BODY = field('body', 'Body', 'json')
const nested = (help: string, body: Json): PolicyType => ({ help, body, fields: [BODY] })

const PERCENTAGE = field('sampling_percentage', 'Percentage', 'number')
const KEY = field('key', 'Attribute', 'text')
const VALUES = field('values', 'Values', 'lines')
const INVERT = field('invert_match', 'Invert the match', 'check')
const BURST = field('burst_capacity', 'Burst', 'number', 'twice the rate')
const ERRORS = { type: 'status_code', body: { status_codes: ['ERROR'] } }
const PROBES = { type: 'string_attribute', body: { key: 'http.route', values: ['/healthz'] } }

export const TYPES = new Map<string, PolicyType>(
  Object.entries({
    probabilistic: type('Keeps a random percentage of all traces.', { sampling_percentage: 5 }, PERCENTAGE),
    volumetric: type(
      'Fills up to a percentage of all traces, and keeps rare operations more often than frequent ones.',
      { sampling_percentage: 5 },
      PERCENTAGE,
    ),
    diversity: type(
      'Keeps the first traces of each fingerprint in each window.',
      {},
      field('level', 'Fingerprint', ['shape', 'type', 'entry']),
      field('window', 'Window', 'text', '15m'),
      field('per_key', 'Traces per fingerprint', 'number', '1'),
      field('max_percentage', 'Maximum percentage', 'number', '100'),
      field('attributes', 'Attributes in the fingerprint', 'lines'),
    ),
    anomaly: type(
      'Turns on anomaly detection, and keeps latency outliers and examples of each episode.',
      {},
      field('sensitivity', 'Sensitivity', ['medium', 'low', 'high']),
    ),
    status_code: type(
      'Keeps traces that have a span with one of these statuses.',
      ERRORS.body,
      field('status_codes', 'Statuses', 'lines', '', 'ERROR, OK or UNSET, one per line'),
    ),
    latency: type(
      'Keeps traces that last longer than a threshold.',
      { threshold_ms: 2000 },
      field('threshold_ms', 'Threshold (ms)', 'number'),
      field('upper_threshold_ms', 'Upper threshold (ms)', 'number', 'none'),
    ),
    traceql_condition: type(
      'Keeps traces that a TraceQL query matches.',
      {},
      field('query', 'Query', 'code'),
    ),
    string_attribute: type(
      'Keeps traces in which a span or resource has one of these values.',
      {},
      KEY,
      VALUES,
      field('enabled_regex_matching', 'Values are regular expressions', 'check'),
      INVERT,
    ),
    numeric_attribute: type(
      'Keeps traces in which a span or resource has a number within these bounds.',
      {},
      KEY,
      field('min_value', 'Minimum', 'number', 'none', '0 is no bound'),
      field('max_value', 'Maximum', 'number', 'none', '0 is no bound'),
      INVERT,
    ),
    boolean_attribute: type(
      'Keeps traces in which a span or resource has this value.',
      { value: true },
      KEY,
      field('value', 'The value is true', 'check'),
      INVERT,
    ),
    span_count: type(
      'Keeps traces by their number of spans.',
      {},
      field('min_spans', 'Minimum', 'number'),
      field('max_spans', 'Maximum', 'number', 'none'),
    ),
    ottl_condition: type(
      'Keeps traces in which an OTTL condition holds for a span or an event.',
      {},
      field('span', 'Span conditions', 'lines'),
      field('spanevent', 'Event conditions', 'lines'),
    ),
    trace_state: type('Keeps traces by a member of tracestate.', {}, { ...KEY, label: 'Member' }, VALUES),
    trace_flags: type('Keeps traces that have a span with the sampled flag.', {}),
    rate_limiting: type(
      'Keeps a random sample of traces, up to a rate of spans.',
      {},
      field('spans_per_second', 'Rate (spans/s)', 'number'),
      BURST,
    ),
    bytes_limiting: type(
      'Keeps a random sample of traces, up to a rate of bytes.',
      {},
      field('bytes_per_second', 'Rate (bytes/s)', 'number'),
      BURST,
    ),
    always_sample: type('Keeps every trace.', {}),
    drop: nested('Drops traces that all children match, whatever other policies vote.', {
      drop_sub_policy: [PROBES],
    }),
    and: nested('Keeps traces that all children keep.', {
      and_sub_policy: [ERRORS, { type: 'probabilistic', body: { sampling_percentage: 50 } }],
    }),
    not: nested('Keeps traces that its child does not match.', { not_sub_policy: PROBES }),
    composite: nested('Shares a rate of spans among its children.', {
      max_total_spans_per_second: 1000,
      composite_sub_policy: [{ name: 'errors', ...ERRORS }],
      rate_allocation: [{ policy: 'errors', percent: 100 }],
    }),
  }),
)

export interface Section {
  title: string
  fields: Field[]
}

export function policySections(name: string): Section[] {
  const known = TYPES.get(name)
  const limit = (key: string, label: string): Field => field(`limit.${key}`, label, 'number', 'no limit')
  return [
    {
      title: 'Rule',
      fields: [
        field('name', 'Name', 'text'),
        field('type', 'Type', [...TYPES.keys()], '', known?.help),
        ...(known?.fields ?? [BODY]),
      ],
    },
    {
      title: 'Limits',
      fields: [
        limit('percentage', 'Percent of all traces'),
        limit('traces_per_second', 'Traces per second'),
        limit('spans_per_second', 'Spans per second'),
        limit('bytes_per_second', 'Bytes per second'),
      ],
    },
    {
      title: 'Rollout',
      fields: [
        field('mode', 'Mode', ['enforce', 'shadow', 'off'], '', 'A shadow policy votes, but decides nothing'),
        field('expires_at', 'Expires', 'time'),
      ],
    },
  ]
}

export const SETTINGS: Section[] = [
  {
    title: 'Decisions',
    fields: [
      field('enabled', 'Sampling is enabled', 'check', 'true'),
      field('keep_on_read', 'Pin every trace that is opened by ID', 'check'),
      field('decision.wait', 'Decision wait', 'text', '10s', 'From the first span of a trace'),
      field('late.retention', 'Keep late spans for', 'text', '2h'),
    ],
  },
  {
    title: 'Limits',
    fields: [
      field('budget.kept_spans_per_second', 'Kept spans per second', 'number', 'no limit'),
      field('budget.kept_bytes_per_second', 'Kept bytes per second', 'number', 'no limit'),
      field('head.percentage', 'Head sampling percentage', 'number', '100', 'Drops errors too'),
    ],
  },
]

export const AS_JSON: Section[] = [{ title: 'Document', fields: [field('', 'JSON', 'json')] }]

/** A value as its input shows it. */
export function fieldText({ kind, fallback }: Field, value: unknown): string {
  if (kind === 'json') return JSON.stringify(value ?? {}, null, 2)
  if (kind === 'check') return String(/^(true|yes|on)$/i.test(String(value ?? fallback)))
  if (value === undefined || value === null) return ''
  if (kind === 'time' && Date.parse(String(value))) return inputText(Date.parse(String(value)) / 1000)
  return Array.isArray(value) ? value.join('\n') : String(value)
}

/** The reverse. Fails for invalid JSON only; text that is no number is left for the server to refuse. */
export function fieldValue({ kind }: Field, text: string): unknown {
  if (kind === 'json') {
    // First as it was typed, so that an error has the right position.
    if (!isObject(JSON.parse(text))) throw new Error('expected a JSON object')
    return JSON.parse(quoteLargeIntegers(text))
  }
  if (text.trim() === '') return undefined
  if (kind === 'check') return text === 'true'
  if (kind === 'lines') return text.split('\n').filter((line) => line.trim() !== '')
  if (kind === 'time') return inputTime(text) ? new Date(inputTime(text)).toISOString() : text
  if (kind !== 'number') return text
  const plain = /^\s*-?\d*\.?\d+\s*$/.test(text) && Math.abs(Number(text)) <= Number.MAX_SAFE_INTEGER
  return plain ? Number(text) : text.trim()
}

/** The field that a problem belongs to, if any. */
export const fieldOf = (fields: Field[], { path }: Problem): Field | undefined =>
  fields.find(
    (one) => one.path === '' || (path.startsWith(one.path) && /^($|[.[])/.test(path.slice(one.path.length))),
  )

/** A problem's message, after the part of its place that is not shown otherwise. */
export function problemText({ path, column, message }: Problem, at?: Field): string {
  const rest = path.slice(at?.path.length ?? 0).replace(/^\./, '')
  const line = at?.kind === 'lines' && /^\[(\d+)\]$/.exec(rest)?.[1]
  // Errors of TraceQL have it in their message.
  const hasColumn = column && !/\bcol \d/.test(message)
  const place = [line ? `line ${Number(line) + 1}` : rest, hasColumn && `column ${column}`].filter(Boolean)
  return place.length > 0 ? `${place.join(', ')}: ${message}` : message
}
