import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { serviceColour } from '../parts/common'
import { colour, theme } from '../theme'
import { FLAG, has, type TraceData } from './model'
import type { TraceState } from './state'

const HEIGHT = 56

/** A colour of the style sheet as a pixel of a canvas. */
function pixel(context: CanvasRenderingContext2D, name: string): number {
  context.fillStyle = colour(name)
  context.fillRect(0, 0, 1, 1)
  return new Uint32Array(context.getImageData(0, 0, 1, 1).data.buffer)[0] ?? 0
}

/** Fills pixels instead of drawing a rectangle for each span: that is what keeps 50,000 spans fast. */
function draw(canvas: HTMLCanvasElement, trace: TraceData): void {
  const context = canvas.getContext('2d', { willReadFrequently: true })
  if (!context) return
  const ratio = devicePixelRatio || 1
  const width = (canvas.width = Math.max(1, Math.round(canvas.clientWidth * ratio)))
  const height = (canvas.height = Math.round(HEIGHT * ratio))
  const services = trace.services.map((service) => pixel(context, `service-${serviceColour(service)}`))
  const error = pixel(context, 'error')
  const image = context.createImageData(width, height)
  const pixels = new Uint32Array(image.data.buffer)
  const lane = Math.min(4 * ratio, height / trace.count)
  const thick = Math.max(1, Math.floor(lane * 0.75))
  const scale = width / Math.max(trace.duration, 1)
  const fill = (i: number, value: number, from: number) => {
    const x = Math.min(width - 1, Math.floor((trace.start[i] ?? 0) * scale))
    const end = Math.max(
      x + 1,
      Math.min(width, Math.ceil(((trace.start[i] ?? 0) + (trace.length[i] ?? 0)) * scale)),
    )
    const top = Math.floor(i * lane)
    for (let y = top + from; y < Math.min(height, top + thick); y++)
      pixels.fill(value, y * width + x, y * width + end)
  }
  for (let i = 0; i < trace.count; i++) fill(i, services[trace.service[i] ?? 0] ?? 0, 0)
  for (let i = 0; i < trace.count; i++) if (has(trace, i, FLAG.error)) fill(i, error, Math.floor(thick / 2))
  context.putImageData(image, 0, 0)
}

/** The whole trace in little. Dragging chooses the time that the tree shows; a double click shows all. */
export function Minimap({ state }: { state: TraceState }): VNode {
  const canvas = useRef<HTMLCanvasElement>(null)
  const trace = state.trace.value
  const dark = theme.value
  useEffect(() => {
    const element = canvas.current
    if (!element || !trace) return
    // After the rows are there: in one go with them it would block the page for too long.
    let timer = 0
    const observer = new ResizeObserver(() => {
      clearTimeout(timer)
      timer = window.setTimeout(() => draw(element, trace))
    })
    observer.observe(element)
    return () => {
      observer.disconnect()
      clearTimeout(timer)
    }
  }, [trace, dark])

  const all = Math.max(trace?.duration ?? 1, 1)
  const drag = (event: PointerEvent) => {
    const box = (event.currentTarget as HTMLElement).getBoundingClientRect()
    const at = (x: number) => Math.max(0, Math.min(1, (x - box.left) / box.width)) * all
    const first = at(event.clientX)
    const move = (e: PointerEvent) => {
      const second = at(e.clientX)
      if (Math.abs(second - first) > all / 200) {
        state.window.value = { from: Math.min(first, second), to: Math.max(first, second) }
      }
    }
    const stop = () => {
      removeEventListener('pointermove', move)
      removeEventListener('pointerup', stop)
    }
    addEventListener('pointermove', move)
    addEventListener('pointerup', stop)
  }
  const { from, to } = state.window.value
  return (
    <div
      class="minimap"
      onPointerDown={drag}
      onDblClick={() => state.zoom('all')}
      title="Drag to choose a time; double click for all"
    >
      <canvas ref={canvas} aria-hidden="true" />
      <div class="minimap-out" style={{ left: 0, width: `${(from / all) * 100}%` }} />
      <div class="minimap-out" style={{ right: 0, width: `${(1 - to / all) * 100}%` }} />
    </div>
  )
}
