import type { Attribute } from '../model'

/** The sizes at which the server truncates the values of one tenant. 0 is no limit. */
export interface Limits {
  max_attribute_bytes: number
  /** The first rule with a matching pattern holds instead. */
  attribute_limits?: { key: string; max_bytes: number }[]
}

export interface Limit {
  bytes: number
  /** It is that of a rule. */
  byKey: boolean
}

/**
 * The limit that a value has reached, if any. A stack trace has a marker where it was cut; of other values the length is
 * the only sign. Their cut is between characters, and may be up to three bytes early in text that is not ASCII.
 */
export function reachedLimit({ type, value, rest }: Attribute, limits: number[]): number | undefined {
  if (type !== 'string') return undefined
  const bytes = rest?.size ?? new TextEncoder().encode(value).length
  const slack = value.includes('... truncated ...') ? Infinity : bytes > value.length ? 3 : 0
  return limits.find((limit) => limit > 0 && bytes <= limit && bytes >= limit - slack)
}

/** `*` is any run of characters. */
function matchesKey(pattern: string, key: string): boolean {
  const [first = '', ...others] = pattern.split('*')
  const last = others.pop()
  if (last === undefined) return key === first
  let at = first.length
  for (const piece of others) {
    at = key.indexOf(piece, at)
    if (at < 0) return false
    at += piece.length
  }
  return key.startsWith(first) && key.endsWith(last) && at <= key.length - last.length
}

/** The limit for an attribute's key that its value has reached, in any of the tenants. */
export function truncation(item: Attribute, tenants: Limits[]): Limit | undefined {
  return tenants
    .map(({ max_attribute_bytes, attribute_limits = [] }) => {
      const rule = attribute_limits.find(({ key }) => matchesKey(key, item.key))
      return { bytes: rule?.max_bytes ?? max_attribute_bytes, byKey: rule !== undefined }
    })
    .find(({ bytes }) => reachedLimit(item, [bytes]))
}
