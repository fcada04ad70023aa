import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks'
import { seconds } from '../format'
import { serviceClass } from '../parts/common'
import type { Edge, MapNode, Subgraph } from './graph'
import { layOut, LINE_HEIGHT, NODE, type Point } from './layout'
import type { QueueTimes } from './queues'
import { hasFaults, isFailing } from './stats'
import {
  edgeP95Text,
  estimateMark,
  failureText,
  focusLink,
  nodeName,
  nodeType,
  p95Text,
  rateText,
} from './text'
import { useZoom } from './zoom'

const ZOOM_STEP = 1.5
const LETTER_WIDTH = 6
const RADIUS = { service: 6, database: 21, queue: 0, external: 6 }

/** Names often differ only at one end, so the middle is left out. */
function shorten(text: string, length: number): string {
  const letters = [...text]
  if (letters.length <= length) return text
  return `${letters.slice(0, length / 2).join('')}…${letters.slice(1 - length / 2).join('')}`
}

function EdgeLabel({ edge, x, y, queued }: Point & { edge: Edge; queued: number | undefined }): VNode {
  const { stats } = edge
  const figures = `${estimateMark(edge)}${rateText(edge)} · ${edgeP95Text(edge)}`
  const width = figures.length * LETTER_WIDTH
  const height = LINE_HEIGHT * (1 + Number(stats.errors > 0) + Number(queued !== undefined))
  return (
    <>
      <rect
        class="map-label-ground"
        x={x - width / 2}
        y={y - height / 2}
        width={width}
        height={height}
        rx="4"
      />
      <text class="map-label" x={x} y={y - height / 2 + LINE_HEIGHT - 3}>
        {figures}
        {queued !== undefined && (
          <tspan class={queued > stats.p95 ? 'worse' : ''} x={x} dy={LINE_HEIGHT}>
            queued {seconds(queued)}
          </tspan>
        )}
        {stats.errors > 0 && (
          <tspan class={hasFaults(stats) ? 'map-errors' : ''} x={x} dy={LINE_HEIGHT}>
            {estimateMark(edge)}
            {failureText(stats)}
          </tspan>
        )}
      </text>
    </>
  )
}

function NodeBox({ node, x, y, hidden }: Point & { node: MapNode; hidden: number }): VNode {
  const { kind, stats } = node
  const handles = kind === 'service' && stats.count > 0
  const details = handles ? `${rateText(node)} · ${p95Text(stats)}` : nodeType(node)
  return (
    <g transform={`translate(${x - NODE.width / 2} ${y - NODE.height / 2})`}>
      <title>{`${nodeName(node)}, ${nodeType(node)}${stats.errors > 0 ? `, ${failureText(stats)}` : ''}`}</title>
      <rect class="map-box" {...NODE} rx={RADIUS[kind]} />
      {kind === 'service' && (
        <rect class={`map-dot ${serviceClass(node.name)}`} x="9" y="9" width="8" height="8" rx="2" />
      )}
      <text class="map-name" x={kind === 'service' ? 22 : 14} y="17">
        {shorten(nodeName(node), 16)}
      </text>
      <text x={kind === 'service' ? 9 : 14} y="33">
        {shorten(details, 22)}
      </text>
      {hidden > 0 && (
        <text class="map-hidden" x={NODE.width - 7} y="33">
          +{hidden}
        </text>
      )}
    </g>
  )
}

/** Draws a part of the graph. Pointing at a node highlights its edges; a click focuses on it. */
export function Diagram(props: {
  /** Each node counts those of its edges that are not shown. */
  all: Edge[]
  shown: Subgraph
  focus: MapNode | undefined
  queued: QueueTimes
}): VNode {
  const { all, shown, focus } = props
  const { width, height, nodes, edges } = useMemo(() => layOut(shown), [shown])
  const pointed = useSignal<MapNode | null>(null)
  const frame = useRef<HTMLDivElement>(null)
  const zoom = useZoom(frame, width)
  useLayoutEffect(() => {
    pointed.value = null
    zoom.fit()
  }, [focus?.id])
  const undrawn = all.filter((edge) => !shown.edges.includes(edge))
  const busiest = Math.max(...shown.edges.map(({ stats }) => stats.count))
  const faded = ({ from, to }: Edge): string =>
    pointed.value && pointed.value !== from && pointed.value !== to ? 'map-faded' : ''
  return (
    <>
      <div class="map-zoom" role="group" aria-label="Zoom">
        <button type="button" aria-label="Zoom in" onClick={() => zoom.by(ZOOM_STEP)}>
          +
        </button>
        <button
          type="button"
          aria-label="Zoom out"
          disabled={!zoom.scale}
          onClick={() => zoom.by(1 / ZOOM_STEP)}
        >
          −
        </button>
        <button type="button" disabled={!zoom.scale} onClick={zoom.fit}>
          Fit
        </button>
      </div>
      <div
        ref={frame}
        class={`scroll map ${zoom.scale ? 'map-zoomed' : ''}`}
        tabIndex={0}
        role="region"
        aria-label="Service map"
        onWheel={zoom.onWheel}
        onPointerDown={zoom.onPointerDown}
        onDragStart={(event) => event.preventDefault()}
      >
        <svg
          viewBox={`0 0 ${width} ${height}`}
          style={{
            width: zoom.scale
              ? `${width * zoom.scale}px`
              : `min(100%, ${width}px, var(--map-height) * ${width / height})`,
          }}
        >
          <defs>
            {['arrow', 'arrow-failing'].map((id) => (
              <marker
                key={id}
                id={id}
                markerUnits="userSpaceOnUse"
                markerWidth="8"
                markerHeight="8"
                refX="7"
                refY="4"
                orient="auto"
              >
                <path d="M0 0L8 4L0 8z" />
              </marker>
            ))}
          </defs>
          <g aria-hidden="true">
            {edges.map(({ edge, path }) => {
              const failing = isFailing(edge.stats)
              return (
                <path
                  key={edge.from.id + edge.to.id}
                  class={`map-edge ${failing ? 'map-failing' : ''} ${faded(edge)}`}
                  d={path}
                  stroke-width={1 + 1.5 * Math.sqrt(edge.stats.count / busiest)}
                  marker-end={failing ? 'url(#arrow-failing)' : 'url(#arrow)'}
                />
              )
            })}
            {edges.map(({ edge, x, y }) => (
              <g key={edge.from.id + edge.to.id} class={faded(edge)}>
                <EdgeLabel edge={edge} queued={props.queued.get(edge)} x={x} y={y} />
              </g>
            ))}
          </g>
          {nodes.map(({ node, x, y }) => (
            <a
              key={node.id}
              class={`map-node map-${node.kind} ${isFailing(node.stats) ? 'map-failing' : ''}`}
              href={focusLink(node === focus ? undefined : node)}
              aria-current={node === focus ? 'true' : undefined}
              onPointerEnter={() => (pointed.value = node)}
              onPointerLeave={() => (pointed.value = null)}
            >
              <NodeBox
                node={node}
                x={x}
                y={y}
                hidden={undrawn.filter(({ from, to }) => from === node || to === node).length}
              />
            </a>
          ))}
        </svg>
      </div>
    </>
  )
}
