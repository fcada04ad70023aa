import type { VNode } from 'preact'
import { metricsRange } from '../api/metrics'
import { seconds } from '../format'
import { currentRange, lengthOf } from '../range'
import { scope } from './scope'

/** Shown when the chosen range is longer than metrics queries may be. */
export function MetricsLimit(): VNode | null {
  if (!scope.value.cut) return null
  return (
    <p class="notice">
      Metrics cover only the last {seconds(lengthOf(metricsRange(currentRange())))} of this range, the
      server's limit. Search covers all of it.
    </p>
  )
}
