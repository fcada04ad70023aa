import { signal } from '@preact/signals'
import { fetchJson } from './api/client'
import { mayOperate } from './auth/identity'

/** `ui/settings.json`: what every reader has to know of the server beyond Tempo's API. */
export interface Settings {
  gateway_enabled: boolean
  /** `server.http_api_prefix`; the pages of `/status` lie outside of it. */
  http_api_prefix: string
  multitenancy_enabled: boolean
  /** How new spans must not be to show in searches and metrics. */
  query_end_cutoff_seconds: number
  /** 0 = no limit. */
  limits: {
    search_max_duration_seconds: number
    metrics_max_duration_seconds: number
    /** The default; a tenant may have its own. */
    max_attribute_bytes: number
  }
  /** An address with `{traceId}`, `{spanId}`, `{service}`, `{from}` and `{to}` (ms since 1970), or empty. */
  log_link: string
  /** Named addresses, which may also have attributes of the span. Older servers have none. */
  links?: { name: string; url: string }[]
}

/** `ui/server.json`, which needs the scope `operator`. */
export interface Server extends Settings {
  /** The version of Tempo that it is compatible with. */
  version: string
  vivace_version: string
  revision: string
  /** Empty when the server is ready, else the answer of `/ready`. */
  not_ready: string
  /** Attribute keys and values that were truncated since the start. Null where the process does not know. */
  truncated_attributes: number | null
  receivers: { name: string; endpoint: string; accepted_spans: number; refused_spans: number }[]
  discarded_spans: { reason: string; spans: number }[]
  /** OTLP exports of metrics and logs since the start. Null where the process does not know. */
  refused_signals: { signal: string; requests: number }[] | null
  /** Spans that are not in blocks yet, and by how much blocks lag behind. Null where the process does not know. */
  ingest: { lag_seconds: number | null; backlog_bytes: number | null }
  queries: { queue_length: number | null }
  blocks: { count: number | null; bytes: number | null; oldest_unix_seconds: number | null }
  memory: { used_bytes: number | null; limit_bytes: number | null }
}

export const settings = signal<Settings | null>(null)
export const server = signal<Server | null>(null)

export const pageUrl = (name: string): string => new URL(name, document.baseURI).href

/** Asks again; without an answer the page goes on with what it knows. */
export async function loadServer(abort: AbortSignal): Promise<Server> {
  server.value = await fetchJson<Server>(pageUrl('server.json'), abort)
  return server.value
}

/** For views that work without these numbers. */
export function refreshServer(abort: AbortSignal): void {
  if (mayOperate()) loadServer(abort).catch(() => undefined)
}

/** An address of the server outside of the API's prefix. */
export function rootUrl(path: string, prefix: string): string {
  const up = '../'.repeat(1 + prefix.split('/').filter(Boolean).length)
  return new URL(up + path, document.baseURI).href
}

/** As much of a length of time as one search may cover. */
export const searchSeconds = (wanted: number): number =>
  Math.min(wanted, settings.value?.limits.search_max_duration_seconds || wanted)

export const cutoffSeconds = (): number => settings.value?.query_end_cutoff_seconds ?? 30
