import type { VNode } from 'preact'
import { clock, percent, seconds } from '../format'
import { link } from '../route'
import { findRise } from './lasting'
import type { Drawn } from './lines'
import { scope } from './scope'

/** Smaller rises of the error ratio, and of a duration in seconds, are no news. */
const [LEAST_RATIO, LEAST_SECONDS] = [0.02, 0.01]

/** Says since when requests fail more often or take longer, if they still do. */
export function Lasting(props: { ratio: Drawn; durations: Drawn; step: number; what: string }): VNode {
  const { ratio, durations, step, what } = props
  const firstRise = ({ times, lines }: Drawn, least: number, format: (value: number) => string) =>
    lines
      // In one interval, a p99 is often a single request.
      .filter(({ name }) => name !== 'p99')
      .flatMap(({ name, values }) => {
        const rise = findRise(values, step, least)
        if (!rise) return []
        const at = (times[rise.place] ?? 0) - step
        return { name, at, since: format(rise.since), before: format(rise.before) }
      })[0]
  const [failing, slow] = [
    firstRise(ratio, LEAST_RATIO, percent),
    firstRise(durations, LEAST_SECONDS, seconds),
  ]
  if (!failing && !slow) return <></>
  return (
    <p class="notice">
      {failing && (
        <>
          Since {clock(failing.at * 1000)}, <b>{failing.since}</b> of the {what} fail, up from{' '}
          {failing.before}.{' '}
        </>
      )}
      {slow && (
        <>
          Since {clock(slow.at * 1000)}, the {slow.name} of the {what} is <b>{slow.since}</b>, up from{' '}
          {slow.before}.{' '}
        </>
      )}
      <a href={link('causes', scope.value.links)}>Find the cause</a>
    </p>
  )
}
