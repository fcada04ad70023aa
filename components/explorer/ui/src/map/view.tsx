import type { VNode } from 'preact'
import { useEffect, useMemo, useRef } from 'preact/hooks'
import { FilterBar } from '../filter/bar'
import { QueryFailure } from '../filter/query-failure'
import { useTyped } from '../filter/use-typed'
import { count } from '../format'
import { MetricsLimit } from '../overview/metrics-limit'
import { DataTime, Unnamed } from '../overview/notices'
import { isService, scope } from '../overview/scope'
import { Combobox } from '../parts/combobox'
import { Latest } from '../parts/latest'
import { addCondition } from '../query'
import { go, link, route } from '../route'
import { distinguish } from '../service-colour'
import { serviceLink } from '../service/link'
import { Statements } from '../statements/view'
import { Diagram } from './diagram'
import { neighbourhood, summary, type Graph, type MapNode, type NodeKind } from './graph'
import type { ServiceMap } from './load'
import { Extent, Method } from './method'
import { useQueueTimes } from './queues'
import { EdgeTable } from './table'
import { focusLink, nodeName, nodeType } from './text'
import { useMap } from './use-map'
import './map.css'

const KINDS: [NodeKind, string][] = [
  ['service', 'service'],
  ['database', 'database'],
  ['queue', 'queue'],
  ['external', 'external peer'],
]

const servicesOf = (nodes: MapNode[]): string[] =>
  nodes.flatMap(({ kind, name }) => (kind === 'service' ? name : []))

function inventory({ nodes }: Graph): string {
  const kinds = [...nodes.values()].map(({ kind }) => kind)
  return KINDS.filter(([kind]) => kinds.includes(kind))
    .map(([kind, word]) => count(kinds.filter((other) => other === kind).length, word))
    .join(', ')
}

function Find({ graph }: { graph: Graph }): VNode {
  const typed = useTyped()
  const title = (node: MapNode): string =>
    node.kind === 'service' ? nodeName(node) : `${nodeName(node)} (${nodeType(node)})`
  const nodes = [...graph.nodes.values()]
  const pick = (text: string): void =>
    typed.run(async () => {
      const node = nodes.find((other) => title(other) === text)
      if (!node) throw new Error(`Nothing on this map is named "${text}".`)
      go(focusLink(node))
    })
  return (
    <>
      <Combobox
        label="Find on the map"
        placeholder="Find on the map"
        options={nodes
          .map(title)
          .sort()
          .map((text) => ({ text }))}
        onPick={pick}
        onCancel={typed.clear}
      />
      {typed.message}
    </>
  )
}

function MapCards({ map }: { map: ServiceMap }): VNode {
  const { graph } = map
  const { q = '', from, to, node } = route.value.params
  const focus = graph.find(node ?? '')
  const shown = useMemo(() => {
    const part = focus ? neighbourhood(graph, focus) : summary(graph)
    distinguish(servicesOf(part.nodes))
    return part
  }, [graph, focus])
  const edges = graph.edgesOf(focus)
  const queued = useQueueTimes(map)
  const filtered = focus?.kind === 'service' && { q: addCondition(q, isService(focus.name)), from, to }
  return (
    <>
      <DataTime activity={map.activity} rates />
      <Unnamed services={servicesOf([...graph.nodes.values()])} />
      <section class="card">
        <header class="card-head map-head">
          <h2>
            {focus ? nodeName(focus) : inventory(graph)}{' '}
            {shown.edges.length < edges.length && (
              <span class="muted">
                Showing {shown.edges.length} of {edges.length} connections: most errors first, then the
                busiest.
                {!focus && ' Select a node for its connections.'}
              </span>
            )}
          </h2>
          {filtered && <a href={serviceLink(focus.name)}>Service page</a>}
          {filtered && <a href={link('causes', filtered)}>Why is it slow?</a>}
          {filtered && <a href={link('errors', filtered)}>Error groups</a>}
          {focus && (
            <a class="button" href={focusLink()}>
              Whole map
            </a>
          )}
          <Find graph={graph} />
        </header>
        {shown.nodes.length > 0 && (
          <Diagram all={map.hasCalls ? graph.edgesOf() : edges} shown={shown} focus={focus} queued={queued} />
        )}
        <Method map={map} />
      </section>
      {focus?.kind === 'database' && <Statements key={focus.id} map={map} database={focus} />}
      {edges.length > 0 && (
        <EdgeTable title="Connections" ends={['from', 'to']} edges={edges} queued={queued} />
      )}
    </>
  )
}

/** Which services, databases and queues talk to each other, from TraceQL queries alone. */
export function MapView(): VNode {
  const { key } = scope.value
  const { node } = route.value.params
  // A database needs no calls between services, but a whole map stays while the user goes from node to node.
  const keyOfWholeMap = useRef('')
  if (!/^(database|peer):/.test(node ?? '')) keyOfWholeMap.current = key
  const loaded = useMap(key, { database: keyOfWholeMap.current === key ? undefined : node })
  useEffect(() => {
    document.title = 'Service map · Vivace'
  }, [])
  return (
    <div class="page">
      <h1 class="hidden">Service map</h1>
      <FilterBar />
      <MetricsLimit />
      {loaded.error !== undefined && !loaded.loading && (
        <QueryFailure error={loaded.error} retry={loaded.retry} />
      )}
      {!loaded.data && loaded.loading && <p class="empty muted">Loading…</p>}
      {loaded.data && !loaded.loading && <Extent map={loaded.data} readAll={loaded.readAll} />}
      <Latest loaded={loaded}>
        {(map) =>
          map.graph.nodes.size > 0 ? (
            <MapCards map={map} />
          ) : (
            <p class="empty">
              Nothing to draw in this time range. The map needs root spans, or spans of kind client, server,
              producer or consumer.
            </p>
          )
        }
      </Latest>
    </div>
  )
}
