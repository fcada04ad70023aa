/** Policies, estimates and decisions in words. */
import { bytes, count, duration, number } from '../format'
import type { Decision, Estimate, Policy, Unit } from './api'
import { isObject, type Json } from './json'

/** Never rounds to 100 % what is not all. */
export const percent = (share: number): string =>
  share > 0.9995 && share < 1 ? '>\u00a099.9\u00a0%' : `${number(share * 100)}\u00a0%`

export const amount = (value: number, unit: Unit): string =>
  unit === 'bytes' ? bytes(value) : Math.round(value).toLocaleString('en')

/** Marked with `≈` unless it is exact. */
export const estimateText = ({ value, low, high }: Estimate, format: (value: number) => string): string =>
  `${low === high ? '' : '≈\u00a0'}${format(value)}`

export const intervalText = ({ low, high }: Estimate, format: (value: number) => string): string =>
  format(low) === format(high) ? '' : `${format(low)} to ${format(high)}`

const RESERVED = new Map([
  ['_none', '(no policy)'],
  ['_pinned', '(pinned)'],
])
export const policyName = (name: string): string => RESERVED.get(name) ?? name

const list = (value: unknown): unknown[] => (value === undefined || value === null ? [] : [value].flat())

function bounds(least: unknown, most: unknown): string {
  const parts = [Number(least) ? `≥ ${least}` : '', Number(most) ? `≤ ${most}` : '']
  return parts.filter(Boolean).join(' and ')
}

/** What a policy matches. Children may have their settings under the name of their type. */
export function ruleText(policy: unknown): string {
  if (!isObject(policy)) return ''
  const type = String(policy['type'])
  const settings = policy[type] ?? policy['body']
  const body: Json = isObject(settings) ? settings : {}
  const children = (joint: string): string =>
    list(body[`${type}_sub_policy`] ?? body['sub_policy'])
      .map(ruleText)
      .join(joint)
  const attribute = (condition: string): string =>
    String(body['invert_match']) === 'true'
      ? `not (${body['key']} ${condition})`
      : `${body['key']} ${condition}`
  const millis = (key: string): string => duration(Number(body[key] ?? 0) * 1e6)
  switch (type) {
    case 'always_sample':
      return 'every trace'
    case 'probabilistic':
      return `${body['sampling_percentage']} % at random`
    case 'volumetric':
      return `up to ${body['sampling_percentage']} % in total, rare operations first`
    case 'diversity':
      return `${body['per_key'] ?? 1} of each ${body['level'] ?? 'shape'} every ${body['window'] ?? '15m'}`
    case 'anomaly':
      return `outliers and episodes, ${body['sensitivity'] ?? 'medium'} sensitivity`
    case 'status_code':
      return `status is ${list(body['status_codes']).join(' or ')}`
    case 'latency':
      return `duration > ${millis('threshold_ms')}${Number(body['upper_threshold_ms']) ? ` and ≤ ${millis('upper_threshold_ms')}` : ''}`
    case 'span_count':
      return `spans ${bounds(body['min_spans'], body['max_spans'])}`
    case 'string_attribute':
    case 'trace_state':
      return attribute(
        `${String(body['enabled_regex_matching']) === 'true' ? 'matches' : 'is'} ${list(body['values']).join(' or ')}`,
      )
    case 'numeric_attribute':
      return attribute(bounds(body['min_value'], body['max_value']))
    case 'boolean_attribute':
      return attribute(`is ${body['value'] ?? false}`)
    case 'trace_flags':
      return 'the sampled flag is set'
    case 'traceql_condition':
      return String(body['query'])
    case 'ottl_condition':
      return [...list(body['span']), ...list(body['spanevent'])].join(' or ')
    case 'rate_limiting':
      return `up to ${body['spans_per_second']} spans/s`
    case 'bytes_limiting':
      return `up to ${bytes(Number(body['bytes_per_second']))}/s`
    case 'and':
      return `(${children(') and (')})`
    case 'not':
      return `not (${children('')})`
    case 'drop':
      return `drop if (${children(') and (')})`
    case 'composite':
      return `(${children(') or (')}), up to ${body['max_total_spans_per_second']} spans/s`
    default:
      return JSON.stringify(body)
  }
}

export function limitText({ limit = {}, body }: Policy): string {
  const percentage = Number(limit['percentage'] ?? body?.['max_percentage'])
  const [traces, spans, size] = ['traces', 'spans', 'bytes'].map((unit) =>
    Number(limit[`${unit}_per_second`]),
  )
  const parts = [
    percentage && `${percentage} % of all traces`,
    traces && `${count(traces, 'trace')}/s`,
    spans && `${count(spans, 'span')}/s`,
    size && `${bytes(size)}/s`,
  ]
  return parts.filter(Boolean).join(', ')
}

/** One sentence on why. */
export function decisionText({ decision, pinned, policy, probability, votes }: Decision): string {
  if (decision === 'undecided') return 'The sampler waits for more spans before it decides.'
  if (pinned) return 'Stored by a pin. Spans that no policy keeps do not count in metrics.'
  if (decision === 'keep') {
    const by = policy ? `By policy “${policy}”` : 'No policy dropped it'
    if (probability === undefined || probability >= 1) return `${by}.`
    return `${by}, with a probability of ${percent(probability)}: it counts as ${number(1 / probability)} traces in metrics.`
  }
  const enforced = votes?.filter(({ mode, vote }) => mode === 'enforce' && vote > 0) ?? []
  const veto = enforced.find(({ action, vote }) => action === 'drop' && vote >= 1)
  if (probability) return `It had a ${percent(probability)} chance to be kept.`
  if (veto) return `By policy “${veto.name}”.`
  return enforced.length > 0 ? 'It was sampled out.' : 'No policy matched it.'
}
