import type { VNode } from 'preact'
import type { FoundTrace } from '../api/search'
import { duration, timestamp } from '../format'
import { useWidth } from '../parts/size'
import { logTicks, timeTicks } from '../parts/ticks'
import type { Range } from '../range'
import { traceName } from './columns'
import { traceLink } from './links'

const HEIGHT = 150
const LEFT = 74
const BOTTOM = 20

/**
 * If older traces are left out (`isCut`), the chart begins with the oldest that is there. It ends with the newest if the silence
 * after that would take most of the width.
 */
export function shownRange(traces: Pick<FoundTrace, 'startMs'>[], range: Range, isCut: boolean): Range {
  if (!isCut) return range
  const starts = traces.map((trace) => trace.startMs / 1000)
  const [oldest, newest] = [Math.floor(Math.min(...starts)), Math.floor(Math.max(...starts)) + 1]
  const start = Math.min(range.end - 1, Math.max(range.start, oldest))
  return { start, end: newest > start && range.end - newest > newest - start ? newest : range.end }
}

/** Time against duration, on a scale on which each step is ten times the last. Failed traces are crosses. */
export function Scatter({ traces, range }: { traces: FoundTrace[]; range: Range }): VNode {
  const [box, width] = useWidth<HTMLDivElement>()
  const lengths = traces.map((trace) => Math.max(trace.duration, 1e6))
  const low = Math.floor(Math.log10(Math.min(...lengths)))
  const high = Math.max(low + 1, Math.ceil(Math.log10(Math.max(...lengths))))
  const [start, end] = [range.start * 1000, range.end * 1000]
  const x = (ms: number) => LEFT + 6 + ((Math.max(start, ms) - start) / (end - start)) * (width - LEFT - 14)
  const y = (nanos: number) =>
    8 + (1 - (Math.log10(Math.max(nanos, 1e6)) - low) / (high - low)) * (HEIGHT - BOTTOM - 16)
  return (
    <div ref={box} class="scatter">
      {width > 0 && traces.length > 0 && (
        <svg width={width} height={HEIGHT} aria-hidden="true">
          {logTicks(10 ** low, 10 ** high, HEIGHT - BOTTOM - 16).map((nanos) => (
            <g key={nanos}>
              <line class="rule" x1={LEFT} x2={width} y1={y(nanos)} y2={y(nanos)} />
              <text x={LEFT - 6} y={y(nanos) + 4} text-anchor="end">
                {duration(nanos)}
              </text>
            </g>
          ))}
          {timeTicks(range, width - LEFT - 14).map(({ at, text }) => (
            <text key={at} x={x(at * 1000)} y={HEIGHT - 5} text-anchor="middle">
              {text}
            </text>
          ))}
          {traces.map((trace) => {
            const [cx, cy] = [x(trace.startMs), y(trace.duration)]
            return (
              <a key={trace.id} href={traceLink(trace)} tabindex={-1}>
                <title>{`${traceName(trace)}: ${duration(trace.duration)}, ${timestamp(trace.startMs)}`}</title>
                {trace.errorCount > 0 ? (
                  <path class="cross" d={`M${cx - 4} ${cy - 4}l8 8m0-8l-8 8`} />
                ) : (
                  <circle cx={cx} cy={cy} r="4.5" />
                )}
              </a>
            )
          })}
        </svg>
      )}
    </div>
  )
}
