import type { VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import { clock, number } from '../format'
import { Failure } from '../parts/common'
import { LineChart } from '../parts/line-chart'
import type { Loaded } from '../parts/load'
import { PRESETS } from '../range'
import { change, route } from '../route'
import type { Stats, Unit } from './api'
import { Missing, UnitPicker, UNITS } from './parts'
import { statsLines } from './series'
import { amount, percent } from './text'

/** Samplers count three hours back. */
const MINUTES = new Map([
  ['15m', 15],
  ['1h', 60],
  ['3h', 180],
])

export function chosenView(): { from: string; minutes: number; unit: Unit } {
  const { from = '', unit } = route.value.params
  return {
    from: MINUTES.has(from) ? from : '1h',
    minutes: MINUTES.get(from) ?? 60,
    unit: unit === 'spans' || unit === 'bytes' ? unit : 'traces',
  }
}

function Charts({ stats, unit }: { stats: Stats; unit: Unit }): VNode {
  const { times, volume, policies, rate } = useMemo(() => statsLines(stats, unit), [stats, unit])
  const shared = { times, fixed: true, estimated: unit === 'bytes' }
  const format = (value: number): string => (unit === 'bytes' ? amount(value, unit) : number(value))
  return (
    <div class="cards three">
      <LineChart {...shared} title={`${UNITS[unit]} per minute`} lines={volume} format={format} />
      <LineChart {...shared} title="Kept by policy" lines={policies} format={format} />
      <LineChart {...shared} title="Keep rate" lines={rate} format={percent} />
    </div>
  )
}

/** What the samplers took in and kept. */
export function Traffic({ loaded }: { loaded: Loaded<Stats> }): VNode {
  const { from, unit } = chosenView()
  const stats = loaded.data
  const [input = 0, kept = 0] = [stats?.total.input[unit], stats?.total.kept[unit]]
  const about = unit === 'bytes' ? '≈\u00a0' : ''
  const since = Date.parse(stats?.since ?? '')
  return (
    <>
      <div class="state">
        <p>
          {!stats && loaded.loading && 'Loading…'}
          {stats && input === 0 && `No trace has been decided since ${clock(since)}.`}
          {input > 0 && (
            <>
              <b>{percent(kept / input)} kept</b>: {about}
              {amount(kept, unit)} of {about}
              {amount(input, unit)}
              {unit === 'bytes' ? ' as OTLP' : ` ${unit}`}
              {since > Date.parse(stats?.minutes[0]?.time ?? '') && (
                <span class="muted">. Counting began at {clock(since)}</span>
              )}
            </>
          )}
        </p>
        <div class="range">
          <UnitPicker label="Unit" unit={unit} onChange={(next) => change({ unit: next })} />
          <select
            aria-label="Time"
            value={from}
            onChange={(event) => change({ from: event.currentTarget.value })}
          >
            {PRESETS.filter(([value]) => MINUTES.has(value)).map(([value, title]) => (
              <option key={value} value={value}>
                {title}
              </option>
            ))}
          </select>
        </div>
      </div>
      {loaded.error !== undefined && <Failure error={loaded.error} retry={loaded.retry} />}
      {stats && <Missing missing={stats.missing} />}
      {stats && input > 0 && <Charts stats={stats} unit={unit} />}
    </>
  )
}
