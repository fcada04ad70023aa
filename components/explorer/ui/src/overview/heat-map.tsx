import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { duration } from '../format'
import { useWidth } from '../parts/size'
import { logTicks, timeTicks } from '../parts/ticks'
import { colour, theme } from '../theme'
import { bucketTotal, type Box, type Heat } from './heat'
import { about } from './scope'

const LEFT = 64

/** In pixels. Few rows are higher, so that there is room to drag a box. */
const rowHeight = ({ bounds }: Heat): number => Math.max(15, Math.min(40, Math.floor(150 / bounds.length)))

/** Mixes two colours of the style sheet, `#rrggbb` each. */
function mixer(from: string, to: string): (part: number) => string {
  const parse = (text: string) => [1, 3, 5].map((i) => parseInt(text.slice(i, i + 2), 16))
  const [a, b] = [parse(from), parse(to)]
  return (part) => `rgb(${a.map((x, i) => Math.round(x + ((b[i] ?? 0) - x) * part)).join(' ')})`
}

function draw(canvas: HTMLCanvasElement, heat: Heat, width: number): void {
  const ratio = devicePixelRatio || 1
  const row = rowHeight(heat)
  const height = heat.bounds.length * row
  canvas.width = Math.round(width * ratio)
  canvas.height = Math.round(height * ratio)
  const context = canvas.getContext('2d')
  if (!context) return
  context.scale(ratio, ratio)
  const mix = mixer(colour('heat-0'), colour('heat-1'))
  const cell = width / heat.times.length
  heat.counts.forEach((counts, bucket) => {
    const y = (heat.bounds.length - 1 - bucket) * row
    counts.forEach((count, time) => {
      if (count === 0) return
      // The root keeps single spans visible beside thousands.
      context.fillStyle = mix(Math.sqrt(count / heat.most))
      context.fillRect(time * cell, y, Math.max(1, cell - 0.6), row - 1)
    })
  })
}

/** Time against duration; the darker, the more spans. Dragging a box compares what is in it with the rest. */
export function HeatMap(props: {
  heat: Heat
  box: Box | null
  onBox: (box: Box) => void
  marks: number[]
}): VNode {
  const { heat, box, onBox } = props
  const [holder, full] = useWidth<HTMLDivElement>()
  const width = Math.max(0, full - LEFT)
  const canvas = useRef<HTMLCanvasElement>(null)
  const drawn = useSignal<Box | null>(null)
  const dark = theme.value
  useEffect(() => {
    if (canvas.current && width > 0) draw(canvas.current, heat, width)
  }, [heat, width, dark])

  const row = rowHeight(heat)
  const height = heat.bounds.length * row
  const start = (heat.times[0] ?? 0) - heat.step
  const end = heat.times.at(-1) ?? 0
  const bound = (bucket: number) => (bucket < 0 ? (heat.bounds[0] ?? 0) / 2 : (heat.bounds[bucket] ?? 0))

  const drag = (event: PointerEvent) => {
    const area = (event.currentTarget as HTMLElement).getBoundingClientRect()
    const cell = (x: number, y: number) => ({
      time: Math.max(
        0,
        Math.min(heat.times.length - 1, Math.floor(((x - area.left) / area.width) * heat.times.length)),
      ),
      bucket: Math.max(
        0,
        Math.min(heat.bounds.length - 1, heat.bounds.length - 1 - Math.floor((y - area.top) / row)),
      ),
    })
    const first = cell(event.clientX, event.clientY)
    const boxTo = (e: PointerEvent): Box => {
      const second = cell(e.clientX, e.clientY)
      const top = Math.max(first.bucket, second.bucket)
      const bottom = Math.min(first.bucket, second.bucket)
      return {
        from: start + Math.min(first.time, second.time) * heat.step,
        to: start + (Math.max(first.time, second.time) + 1) * heat.step,
        low: bottom === 0 ? 0 : bound(bottom - 1),
        high: top === heat.bounds.length - 1 ? 0 : bound(top),
      }
    }
    const move = (e: PointerEvent) => (drawn.value = boxTo(e))
    const stop = (e: PointerEvent) => {
      removeEventListener('pointermove', move)
      removeEventListener('pointerup', stop)
      drawn.value = null
      onBox(boxTo(e))
    }
    addEventListener('pointermove', move)
    addEventListener('pointerup', stop)
  }

  const shown = drawn.value ?? box
  const x = (time: number) => `${Math.max(0, Math.min(1, (time - start) / (end - start))) * 100}%`
  const y = (nanos: number) => heat.bounds.filter((b) => b > nanos).length * row
  const longest = bound(heat.bounds.length - 1)
  const top = shown && shown.high > 0 ? y(shown.high) : 0
  const bottom = shown && shown.low > 0 ? y(shown.low) : height
  return (
    <div ref={holder} class="heat">
      <div class="heat-durations" style={{ height: `${height}px` }} aria-hidden="true">
        {logTicks(bound(-1), longest, height).map((nanos) => (
          <span key={nanos} style={{ top: `${Math.log2(longest / nanos) * row - 8}px` }}>
            {duration(nanos)}
          </span>
        ))}
      </div>
      <div class="heat-area" style={{ height: `${height}px` }} onPointerDown={drag}>
        <canvas ref={canvas} aria-hidden="true" />
        {props.marks.map((mark) => (
          <div key={mark} class="heat-mark" style={{ left: x(mark) }} />
        ))}
        {shown && (
          <div
            class="heat-box"
            style={{
              left: x(shown.from),
              right: `calc(100% - ${x(shown.to)})`,
              top: `${top}px`,
              height: `${bottom - top}px`,
            }}
          />
        )}
      </div>
      <div class="heat-times" aria-hidden="true">
        {timeTicks({ start, end }, width).map(({ at, text }) => (
          <span key={at} style={{ left: x(at) }}>
            {text}
          </span>
        ))}
      </div>
      <details class="as-table">
        <summary>As a table</summary>
        <table>
          <thead>
            <tr>
              <th>Duration up to</th>
              <th class="number">Count</th>
            </tr>
          </thead>
          <tbody>
            {heat.bounds.map((nanos, bucket) => (
              <tr key={nanos}>
                <td>{duration(nanos)}</td>
                <td class="number">
                  {about()}
                  {Math.round(bucketTotal(heat, bucket)).toLocaleString('en')}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </details>
    </div>
  )
}
