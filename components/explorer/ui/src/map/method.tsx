import type { VNode } from 'preact'
import { sum } from '../api/metrics'
import { count } from '../format'
import { about } from '../overview/scope'
import { rangeText } from '../range'
import { restricted } from '../tenants'
import type { MapNode } from './graph'
import type { ServiceMap } from './load'

/** Says that only a part of the range was read, and offers the rest. */
export function Extent({ map, readAll }: { map: ServiceMap; readAll: () => void }): VNode | null {
  if (!map.isCut) return null
  return (
    <p class="notice">
      This range has many spans, so connections cover only its newest part, {rangeText(map.range)}.{' '}
      <button type="button" class="link" onClick={readAll}>
        Read the whole range
      </button>
    </p>
  )
}

/** Says what is measured and what is estimated: of the whole map, or of one service's connections. */
export function Method({ map, service }: { map: ServiceMap; service?: MapNode }): VNode {
  const edges = map.graph.edgesOf(service)
  const callers = service ? [service] : [...map.graph.nodes.values()]
  const unknownCalls = Math.round(sum(callers.map((node) => node.unknownCalls)))
  return (
    <>
      {map.duplicateQueries.map(({ service, system, libraries }) => (
        <p class="hint" key={service + system}>
          Queries of <b>{service}</b> to {system} are counted twice, because two instrumentation libraries
          report them{libraries.length > 0 && `: ${libraries.join(' and ')}`}. Disable one; in Python, with{' '}
          <code>OTEL_PYTHON_DISABLED_INSTRUMENTATIONS</code>.
        </p>
      ))}
      <p class="muted small">
        Connections show rate, p95 duration and errors of all calls and messages in the matching traces.
        {edges.some((edge) => edge.estimated) &&
          ' ≈ marks calls that share their address or span name with calls to other targets, or whose host comes from a sample of URLs: their rate and errors are estimates, and their p95 is shared.'}
        {edges.some(({ stats }) => stats.isBound) && ' ≤ marks the highest p95 of several kinds of calls.'}
        {unknownCalls > 0 &&
          ` ${service ? 'Not listed' : 'Not drawn'}: ${about()}${count(unknownCalls, 'call')} with an unknown target.`}
        {restricted.value &&
          ' A service that your access policy hides is an external peer or an unknown target here.'}
      </p>
    </>
  )
}
