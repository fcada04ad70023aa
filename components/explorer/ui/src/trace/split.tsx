import type { VNode } from 'preact'
import { useWidth } from '../parts/size'
import { Divider, useShare } from './divider'

/** Up to this width the details are below the spans, as in the style sheet. */
const NARROW = 900

/** The spans and the details of one, with a divider that can be dragged. */
export function Split({ spans, details }: { spans: VNode; details: VNode }): VNode {
  const [body, width] = useWidth<HTMLDivElement>()
  const below = (width || innerWidth) <= NARROW
  const share = useShare(below ? 'vivace.details.height' : 'vivace.details.width', below ? 45 : 32)
  return (
    <div ref={body} class="trace-body" style={{ '--details': `${share.percent}%` }}>
      {spans}
      <Divider
        label="Size of the span details"
        share={share}
        side={below ? 'bottom' : 'right'}
        within=".trace-body"
      />
      {details}
    </div>
  )
}
