import type { VNode } from 'preact'
import { sum } from '../api/metrics'
import { count } from '../format'
import { about, scope } from '../overview/scope'
import { restricted } from '../tenants'
import type { ServiceMap } from './load'

/** Says what is measured and what comes from a sample: of the whole map, or of one service's connections. */
export function Method({ map, service }: { map: ServiceMap; service?: string }): VNode {
  const isShown = (name: string): boolean => service === undefined || name === service
  const edges = [...map.graph.edges.values()].filter(({ from, to }) => isShown(from.name) || isShown(to.name))
  const unknownCalls = sum([...map.unknownCalls].map(([name, calls]) => (isShown(name) ? calls : 0)))
  const estimated = edges.some((edge) => edge.estimated)
  return (
    <>
      {map.duplicateQueries
        .filter((one) => isShown(one.service))
        .map(({ service, system, libraries }) => (
          <p class="hint" key={service + system}>
            Queries of <b>{service}</b> to {system} are counted twice, because two instrumentation libraries
            report them{libraries.length > 0 && `: ${libraries.join(' and ')}`}. Disable one; in Python, with{' '}
            <code>OTEL_PYTHON_DISABLED_INSTRUMENTATIONS</code>.
          </p>
        ))}
      <p class="muted small">
        Connections show rate, p95 duration and errors of all client, producer and consumer spans in the
        matching traces.
        {map.sampledTraces > 0 &&
          ` Which service answers a call comes from a sample of ${count(map.sampledTraces, 'trace')}.`}
        {estimated &&
          ` ≈ marks calls that are split between services by their ${scope.value.weighted ? 'weighted ' : ''}shares in that sample; they share one p95.`}
        {edges.some(({ stats }) => stats.isBound) && ' ≤ marks the highest p95 of several kinds of calls.'}
        {unknownCalls > 0 &&
          ` ${service === undefined ? 'Not drawn' : 'Not listed'}: ${about()}${count(Math.round(unknownCalls), 'call')} with an unknown target.`}
        {restricted.value &&
          ' A service that your access policy hides is an external peer or an unknown target here.'}
      </p>
    </>
  )
}
