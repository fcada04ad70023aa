/** The last minutes of a range. An average of the whole range hides an outage that has just begun. */
import { errorRatio, loadCounts, type Counted } from '../api/figures'
import { aligned } from '../api/metrics'
import { EXPORT_SECONDS } from '../api/search'
import { lengthOf } from '../range'
import { SERVICE } from './groups'
import type { Survey } from './survey'

export const RECENT_SECONDS = 120
/** In a shorter time with data, the last minutes are no news. */
const SHORTEST = 4 * RECENT_SECONDS

type Counts = Pick<Counted, 'count' | 'errors'>

export interface Recent {
  /** By the key of a service, and by that of an endpoint. */
  counts: Map<string, Counts>
  /** What one stored span counts. */
  weight: number
}

/** One query serves the tables of services and of endpoints. */
export async function loadRecent(survey: Survey, signal: AbortSignal): Promise<Recent | undefined> {
  const { time } = survey.activity
  if (lengthOf(time) < SHORTEST) return undefined
  const end = Math.min(time.end, Date.now() / 1000 - EXPORT_SECONDS)
  const { start } = aligned({ start: end - RECENT_SECONDS - 9, end })
  const range = { start, end: start + RECENT_SECONDS }
  const counts = new Map<string, Counts>()
  for (const group of await loadCounts(survey.requests, [SERVICE, 'name'], range, signal)) {
    for (const key of [group.key, group.labels[SERVICE] ?? '']) {
      const { count = 0, errors = 0 } = counts.get(key) ?? {}
      counts.set(key, { count: count + group.count, errors: errors + group.errors })
    }
  }
  return { counts, weight: survey.spanCount / survey.storedSpans }
}

/** A row's rate and error ratio in the last minutes, each only if it differs from that of the range. */
export interface Lately {
  rate?: number
  errors?: number
}

export function lately(recent: Recent | undefined, key: string, rate: number, errors: number): Lately {
  if (!recent) return {}
  const now = recent.counts.get(key) ?? { count: 0, errors: 0 }
  /** By half of the lower one, and by more than chance. */
  const differ = (found: number, expected: number): boolean => {
    const [low, high] = [Math.min(found, expected), Math.max(found, expected)]
    return high >= 1.5 * low && high - low > 3 * Math.sqrt(high * recent.weight)
  }
  return {
    ...(differ(now.count, rate * RECENT_SECONDS) && { rate: now.count / RECENT_SECONDS }),
    ...(differ(now.errors, errors * now.count) && { errors: errorRatio(now) }),
  }
}
