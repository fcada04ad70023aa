/** Zooms and pans a drawing in a frame that scrolls, so that keys, touch and scroll bars pan it too. */
import { useSignal } from '@preact/signals'
import type { RefObject } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { Point } from './layout'

const MAX_SCALE = 2
/** A mouse that moves less, in pixels, clicks. */
const DRAG = 4

export interface Zoom {
  /** Undefined while the drawing fits its frame. */
  scale: number | undefined
  /** The point of the window stays in place; without one, the centre of the frame does. */
  by: (factor: number, around?: Point) => void
  fit: () => void
  onWheel: (event: WheelEvent) => void
  onPointerDown: (event: PointerEvent) => void
}

/** The frame's first child is the drawing, which is `width` wide at the scale 1. */
export function useZoom(frame: RefObject<HTMLElement | null>, width: number): Zoom {
  const scale = useSignal<number | undefined>(undefined)
  const fitted = useRef(1)
  const keepInPlace = useRef<() => void>(undefined)
  useLayoutEffect(() => keepInPlace.current?.(), [scale.value])
  const by: Zoom['by'] = (factor, around) => {
    const [element, drawing] = [frame.current, frame.current?.firstElementChild]
    if (!element || !drawing) return
    const [outer, before] = [element.getBoundingClientRect(), drawing.getBoundingClientRect()]
    const { x, y } = around ?? { x: outer.x + outer.width / 2, y: outer.y + outer.height / 2 }
    if (scale.value === undefined) fitted.current = before.width / width
    const next = Math.min(MAX_SCALE, (before.width / width) * factor)
    scale.value = next > fitted.current * 1.01 ? next : undefined
    keepInPlace.current = () => {
      const after = drawing.getBoundingClientRect()
      const grown = after.width / before.width
      element.scrollBy(after.x + (x - before.x) * grown - x, after.y + (y - before.y) * grown - y)
    }
  }
  return {
    scale: scale.value,
    by,
    fit: () => (scale.value = undefined),
    // A pinch on a touchpad comes as a wheel with this key.
    onWheel: (event) => {
      if (!event.ctrlKey && !event.metaKey) return
      event.preventDefault()
      by(2 ** (-Math.max(-50, Math.min(50, event.deltaY)) / 150), { x: event.clientX, y: event.clientY })
    },
    onPointerDown: (down) => {
      const element = frame.current
      if (!element || down.pointerType !== 'mouse' || down.button !== 0 || down.target === element) return
      const [left, top, drag] = [element.scrollLeft, element.scrollTop, new AbortController()]
      const move = ({ clientX, clientY }: PointerEvent): void => {
        if (Math.hypot(clientX - down.clientX, clientY - down.clientY) < DRAG) return
        // With the capture, the click that ends a drag goes to the frame, and not to a node.
        element.setPointerCapture(down.pointerId)
        element.scrollTo(left + down.clientX - clientX, top + down.clientY - clientY)
      }
      addEventListener('pointermove', move, { signal: drag.signal })
      for (const end of ['pointerup', 'pointercancel'])
        addEventListener(end, () => drag.abort(), { signal: drag.signal })
    },
  }
}
