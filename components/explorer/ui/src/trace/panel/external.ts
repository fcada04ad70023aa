// Links from a span to logs and dashboards.
import type { Settings } from '../../server'
import type { SpanDetails } from '../model'

export interface ExternalLink {
  name: string
  url: string
}

type Span = Pick<SpanDetails, 'traceId' | 'id' | 'service' | 'attributes' | 'resource'>

const PLACEHOLDER =
  /\{(traceId|spanId|service|from|to|(?:span|resource)\.[^{}|"=\s]+)((?:\|(?:json|rison|iso))*)\}/g
/** No value can choose the scheme or the host. */
const FIXED_ORIGIN = /^https?:\/\/[^/\\?#{}]+([/\\?#]|$)/i

const ESCAPES: Record<string, (value: string) => string> = {
  json: (value) => JSON.stringify(value).slice(1, -1),
  rison: (value) => value.replace(/[!']/g, '!$&'),
  iso: (value) => new Date(Number(value) || Date.parse(value) || 0).toISOString(),
}

const encode = (value: string): string => encodeURIComponent(value.toWellFormed())

/** Undefined if a value is missing. */
function fill(template: string, values: Map<string, string>): string | undefined {
  let isComplete = FIXED_ORIGIN.test(template)
  const url = template.replace(PLACEHOLDER, (whole, key: string, suffixes: string, at: number) => {
    if (suffixes.includes('|iso') && key !== 'from' && key !== 'to') return whole
    const value = values.get(key)
    // Browsers resolve these segments of a path, however they are encoded.
    const isDots = (value === '.' || value === '..') && !/[?#]/.test(template.slice(0, at))
    isComplete &&= value !== undefined && !isDots
    return encode(suffixes.split('|').reduce((text, name) => ESCAPES[name]?.(text) ?? text, value ?? ''))
  })
  return isComplete ? url : undefined
}

/** The links that a span has all values for, `log_link` first. `startMs` is the start of its trace. */
export function externalLinks(
  { log_link: logLink, links = [] }: Pick<Settings, 'log_link' | 'links'>,
  span: Span,
  startMs: number,
): ExternalLink[] {
  const values = new Map([
    ['traceId', span.traceId],
    ['spanId', span.id],
    ['service', span.service],
    ['from', String(Math.floor(startMs - 60_000))],
    ['to', String(Math.ceil(startMs + 600_000))],
  ])
  for (const [scope, list] of Object.entries({ span: span.attributes, resource: span.resource }))
    for (const { key, value, rest } of list) if (!rest) values.set(`${scope}.${key}`, value)
  // It has neither attributes nor suffixes.
  const logs = logLink.replace(/\{(\w+)\}/g, (whole, key: string) => {
    const value = values.get(key)
    return value === undefined ? whole : encode(value)
  })
  return [
    ...(/^https?:\/\//i.test(logLink) ? [{ name: 'Logs of this span', url: logs }] : []),
    ...links.flatMap(({ name, url: template }) => {
      const url = fill(template, values)
      return url === undefined ? [] : [{ name, url }]
    }),
  ]
}
