import type { VNode } from 'preact'
import type { FoundTrace } from '../api/search'

/** Marks a trace of a list that may be only a fragment. */
export const Arriving = ({ trace }: { trace: FoundTrace }): VNode | null =>
  trace.isArriving ? (
    <span class="badge arriving" title="It is only seconds old. Services may not have sent all its spans yet">
      still arriving
    </span>
  ) : null
