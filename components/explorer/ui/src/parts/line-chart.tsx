import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import { tick, utc } from '../format'
import { change } from '../route'
import { colour, theme } from '../theme'
import { Estimated } from './common'
import { useWidth } from './size'

export interface Line {
  name: string
  /** Name of a colour of the style sheet. */
  colour: string
  values: (number | null)[]
  dashed?: boolean
  /** Adds a filter or opens something. */
  onPick?: () => void
}

const HEIGHT = 130

/** The places of values that no line would show, as they have no neighbour. */
const isolated = (values: (number | null)[]): number[] =>
  values.flatMap((value, i) =>
    value !== null && (values[i - 1] ?? null) === null && (values[i + 1] ?? null) === null ? [i] : [],
  )

/**
 * Lines over time with their values below, at the place of the pointer or else the last one. The values are the table form
 * of the chart. Dragging chooses a time.
 */
export function LineChart(props: {
  title: string
  times: number[]
  lines: Line[]
  format: (value: number) => string
  marks?: number[]
  height?: number
  /** Shown below the legend. */
  note?: string | undefined
  /** The values are not exact. */
  estimated?: boolean
  /** Dragging chooses no time. */
  fixed?: boolean
}): VNode {
  const { title, times, lines, format, marks = [], height = HEIGHT } = props
  const [box, width] = useWidth<HTMLDivElement>()
  const target = useRef<HTMLDivElement>(null)
  const pointed = useSignal<number | null>(null)
  const dark = theme.value
  const zone = utc.value
  useEffect(() => {
    if (!target.current || width === 0 || times.length === 0) return
    const range = (times.at(-1) ?? 0) - (times[0] ?? 0)
    const axis = { stroke: colour('muted'), font: '11px system-ui, sans-serif', ticks: { show: false } }
    const grid = { stroke: colour('line'), width: 1 }
    const plot = new uPlot(
      {
        width,
        height,
        legend: { show: false },
        cursor: { y: false, sync: { key: 'overview' }, points: { size: 6 }, drag: { x: !props.fixed } },
        scales: {
          x: { time: true },
          y: { range: (_, min, max) => [Math.min(0, min * 1.05), max > 0 ? max * 1.05 : 1] },
        },
        axes: [
          {
            ...axis,
            grid: { show: false },
            size: 22,
            values: (_, ticks) => ticks.map((t) => tick(t * 1000, range * 1000)),
          },
          { ...axis, grid, size: 58, space: 32, values: (_, ticks) => ticks.map(format) },
        ],
        series: [
          {},
          ...lines.map((line) => ({
            stroke: colour(line.colour),
            width: 1.5,
            points: { show: false, size: 5, fill: colour(line.colour), filter: () => isolated(line.values) },
            ...(line.dashed ? { dash: [5, 4] } : {}),
          })),
        ],
        hooks: {
          setCursor: [(self) => (pointed.value = self.cursor.idx ?? null)],
          setSelect: [
            (self) => {
              if (self.select.width < 4) return
              const at = (x: number) => String(Math.round(self.posToVal(x, 'x') * 1000))
              change({
                from: at(self.select.left),
                to: at(self.select.left + self.select.width),
                box: undefined,
              })
            },
          ],
          draw: [
            ({ ctx, bbox, valToPos }) => {
              ctx.save()
              ctx.strokeStyle = colour('muted')
              ctx.setLineDash([3, 3])
              for (const mark of marks) {
                const x = Math.round(valToPos(mark, 'x', true))
                ctx.beginPath()
                ctx.moveTo(x, bbox.top)
                ctx.lineTo(x, bbox.top + bbox.height)
                ctx.stroke()
              }
              ctx.restore()
            },
          ],
        },
      },
      [times, ...lines.map((line) => line.values)],
      target.current,
    )
    return () => plot.destroy()
  }, [width, times, lines, dark, zone, marks.join()])

  const last = times.findLastIndex((_, i) => lines.some((line) => line.values[i]))
  const place = pointed.value ?? last
  return (
    <section class="card">
      <h2>
        {title} {props.estimated && <Estimated />}{' '}
        <span class="muted">{times[place] ? `at ${tick((times[place] ?? 0) * 1000, 0)}` : ''}</span>
      </h2>
      <div ref={box}>
        <div ref={target} aria-hidden="true" />
      </div>
      <ul class="legend" aria-label={title}>
        {lines.map((line) => {
          const value = line.values[place]
          const content = (
            <>
              <span
                class={`dot ${line.dashed ? 'dot-dashed' : ''}`}
                style={{ '--colour': `var(--${line.colour})` }}
              />{' '}
              <span class="legend-name">{line.name}</span>{' '}
              <b>{value === null || value === undefined ? '–' : format(value)}</b>
            </>
          )
          return (
            <li key={line.name}>
              {line.onPick ? (
                <button type="button" class="quiet" title={`Only ${line.name}`} onClick={line.onPick}>
                  {content}
                </button>
              ) : (
                content
              )}
            </li>
          )
        })}
      </ul>
      {props.note && <p class="muted small">{props.note}</p>}
    </section>
  )
}
