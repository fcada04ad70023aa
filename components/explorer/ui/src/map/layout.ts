import { Graph, layout } from '@dagrejs/dagre'
import type { Edge, MapNode, Subgraph } from './graph'

export interface Point {
  x: number
  y: number
}

export const NODE = { width: 160, height: 42 }
export const LINE_HEIGHT = 13
const LABEL_WIDTH = 112
const LOOP = 16

export interface Layout {
  width: number
  height: number
  /** Positions are centres. */
  nodes: (Point & { node: MapNode })[]
  edges: (Point & { edge: Edge; path: string })[]
}

/** A curve through the points that is horizontal at each of them. */
const curve = (points: Point[]): string =>
  points
    .map(({ x, y }, i) => {
      const last = points[i - 1]
      return last ? `C${(last.x + x) / 2} ${last.y} ${(last.x + x) / 2} ${y} ${x} ${y}` : `M${x} ${y}`
    })
    .join('')

/** Places callers to the left of their callees, with room for a label on each edge. */
export function layOut({ nodes: unordered, edges }: Subgraph): Layout {
  // The layout depends on the order, which must not depend on which response came first.
  const nodes = unordered.toSorted((a, b) => a.id.localeCompare(b.id))
  const graph = new Graph()
  graph.setGraph({ rankdir: 'LR', nodesep: 10, edgesep: 8, ranksep: 36, marginx: 8, marginy: 12 })
  // Dagre keeps ids as keys of objects, so it gets numbers and not the users' names.
  const id = (node: MapNode): string => String(nodes.indexOf(node))
  const labelHeight = ({ from, stats }: Edge): number =>
    LINE_HEIGHT * (1 + Number(stats.errors > 0) + Number(from.kind === 'queue')) + 4
  // A node's calls to itself are a loop above it, with the label on top.
  const loops = new Map(
    edges.filter(({ from, to }) => from === to).map((edge) => [edge.from, LOOP + labelHeight(edge)]),
  )
  for (const node of nodes) graph.setNode(id(node), { ...NODE, height: NODE.height + (loops.get(node) ?? 0) })
  for (const edge of edges.filter(({ from, to }) => from !== to))
    graph.setEdge(id(edge.from), id(edge.to), {
      width: LABEL_WIDTH,
      height: labelHeight(edge),
      labelpos: 'c',
    })
  layout(graph)
  const centre = (node: MapNode): Point => {
    const { x = 0, y = 0 } = graph.node(id(node))
    return { x, y: y + (loops.get(node) ?? 0) / 2 }
  }
  const placed = edges.map((edge) => {
    const [from, to] = [centre(edge.from), centre(edge.to)]
    if (edge.from === edge.to) {
      const top = from.y - NODE.height / 2
      const path = `M${from.x - LOOP} ${top}a${LOOP} ${LOOP} 0 0 1 ${2 * LOOP} 0`
      return { edge, x: from.x, y: top - LOOP - labelHeight(edge) / 2, path }
    }
    const { x = 0, y = 0, points = [] } = graph.edge(id(edge.from), id(edge.to))
    const side = Math.sign(to.x - from.x)
    const flat = (point: Point, half: number): Point[] =>
      [-half, half].map((dx) => ({ x: point.x + side * dx, y: point.y }))
    // Bends alternate between the columns of labels and those of nodes; the edge crosses each on a straight line.
    const bends = (points as Point[])
      .slice(1, -1)
      .flatMap((point, i) => flat(point, i % 2 === 0 ? LABEL_WIDTH / 2 - 2 : NODE.width / 2))
    const reach = (side * NODE.width) / 2
    return {
      edge,
      x,
      y,
      path: curve([{ x: from.x + reach, y: from.y }, ...bends, { x: to.x - reach, y: to.y }]),
    }
  })
  const { width = 0, height = 0 } = graph.graph()
  return { width, height, nodes: nodes.map((node) => ({ node, ...centre(node) })), edges: placed }
}
