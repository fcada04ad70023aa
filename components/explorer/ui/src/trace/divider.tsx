import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { readLocal, writeLocal } from '../stored'

/** Shares of a pane, in percent. */
const [MIN, MAX, STEP, WIDE] = [15, 85, 5, 65]

export interface Share {
  percent: number
  usual: number
  set: (percent: number) => void
}

/** The size of a pane, which the browser remembers. */
export function useShare(key: string, usual: number): Share {
  const sizes = useSignal<Record<string, number>>({})
  const clamp = (percent: number): number => Math.max(MIN, Math.min(MAX, Math.round(percent * 10) / 10))
  const set = (percent: number): void => {
    sizes.value = { ...sizes.value, [key]: clamp(percent) }
    writeLocal(key, clamp(percent))
  }
  return { percent: sizes.value[key] ?? clamp(Number(readLocal(key)) || usual), usual, set }
}

/** Resizes the pane at one `side` of the element that `within` selects. */
export function Divider(props: {
  label: string
  share: Share
  side: 'left' | 'right' | 'bottom'
  within: string
}): VNode {
  const { label, side, within } = props
  const { percent, usual, set } = props.share
  const drag = (event: PointerEvent & { currentTarget: HTMLElement }): void => {
    const box = event.currentTarget.closest(within)?.getBoundingClientRect()
    if (!box || !event.currentTarget.hasPointerCapture(event.pointerId)) return
    const [at, size] = side === 'bottom' ? [event.clientY, box.height] : [event.clientX, box.width]
    set((100 * (side === 'left' ? at - box.left : box[side] - at)) / size)
  }
  const toggled = percent > usual ? usual : WIDE
  const onKey = (event: KeyboardEvent): void => {
    const step = side === 'left' ? STEP : -STEP
    const targets: Record<string, number> = {
      ArrowLeft: percent - step,
      ArrowUp: percent - step,
      ArrowRight: percent + step,
      ArrowDown: percent + step,
      Home: MIN,
      End: MAX,
      Enter: toggled,
    }
    const target = targets[event.key]
    if (target === undefined || event.altKey || event.metaKey) return
    event.preventDefault()
    event.stopPropagation()
    set(target)
  }
  return (
    <div
      class={side === 'left' ? 'names-divider' : 'divider'}
      role="separator"
      tabIndex={0}
      aria-label={label}
      aria-orientation={side === 'bottom' ? 'horizontal' : 'vertical'}
      aria-valuemin={MIN}
      aria-valuemax={MAX}
      aria-valuenow={Math.round(percent)}
      title="Drag to resize; double-click to expand or reset"
      onPointerDown={(event) => event.currentTarget.setPointerCapture(event.pointerId)}
      onPointerMove={drag}
      onDblClick={() => set(toggled)}
      onKeyDown={onKey}
    />
  )
}
