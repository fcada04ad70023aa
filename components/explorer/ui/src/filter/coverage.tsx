import type { VNode } from 'preact'
import { scope } from '../overview/scope'
import { isUnsampled } from '../query'
import { route } from '../route'
import { restricted, sampled } from '../tenants'

/** Says when the numbers of a view are not plain counts of all spans. */
export function Coverage(): VNode | null {
  const { weighted, estimated } = scope.value
  const unsampled = sampled.value && isUnsampled(scope.value.typed)
  const notes = [
    restricted.value && 'Your access policy shows only some spans of this tenant; all figures cover those.',
    unsampled && 'Before sampling: every span of the last minutes, whether it is kept or dropped.',
    weighted &&
      (route.value.view === 'causes' && sampled.value
        ? 'Recent traces are read before sampling; older ones count by their sampling weight.'
        : 'Counts, rates and percentiles are estimates: each stored span counts by its sampling weight.'),
    estimated && !weighted && 'Counts, rates and percentiles are estimated from a sample of the spans.',
    sampled.value && !unsampled && !weighted && 'This tenant is sampled, and counts cover stored spans only.',
    ((sampled.value && !unsampled) || weighted) &&
      ['overview', 'service', 'search'].includes(route.value.view) &&
      'Lists of traces are not weighted.',
  ].filter(Boolean)
  return notes.length > 0 ? <p class="coverage muted">{notes.join(' ')}</p> : null
}
