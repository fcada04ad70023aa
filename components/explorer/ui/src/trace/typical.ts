import { instantQuery } from '../api/metrics'
import { plainPattern, quote } from '../traceql'
import type { TraceData } from './model'

/** How long an operation usually takes, in nanoseconds: the median, and what 95 % stay below. */
export interface Typical {
  median: number
  high: number
}

const HOUR = 3600

/** The server's quantiles are within this share of the true ones. */
const QUANTILE_ERROR = 0.022

/** Surely above p95: an operation's only span is not slow. */
export const isSlow = (nanos: number, { high }: Typical): boolean => nanos * (1 - QUANTILE_ERROR) > high

export const operationKey = (service: string, name: string): string => `${service}\0${name}`

/** The operations of a trace's services over the hour around it. */
export async function loadTypical(trace: TraceData, signal: AbortSignal): Promise<Map<string, Typical>> {
  const services = quote(trace.services.map(plainPattern).join('|'))
  const end = Math.ceil(Math.min(Date.now() / 1000, trace.startMs / 1000 + HOUR / 2))
  const values = await instantQuery(
    `{ resource.service.name =~ ${services} } | quantile_over_time(duration, 0.5, 0.95) by(resource.service.name, name)`,
    { start: end - HOUR, end },
    signal,
  )
  const typical = new Map<string, Typical>()
  for (const { labels, value } of values) {
    const key = operationKey(labels['resource.service.name'] ?? '', labels['name'] ?? '')
    const entry = typical.get(key) ?? { median: 0, high: 0 }
    if (Number(labels['p']) === 0.5) entry.median = value * 1e9
    else entry.high = value * 1e9
    typical.set(key, entry)
  }
  return typical
}
