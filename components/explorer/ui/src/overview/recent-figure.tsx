import type { VNode } from 'preact'
import { number, percent } from '../format'
import { RECENT_SECONDS, type Lately } from './recent'

/** Stands below a figure of the whole range, if that of the last minutes differs. */
export function RecentFigure({ lately, of }: { lately: Lately; of: keyof Lately }): VNode | null {
  const value = lately[of]
  if (value === undefined) return null
  return (
    <div class={`small ${of === 'errors' && value > 0 ? 'error-text' : 'muted'}`}>
      last {RECENT_SECONDS / 60} min: <b>{of === 'rate' ? number(value) : percent(value)}</b>
    </div>
  )
}
