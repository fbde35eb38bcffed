/**
 * Graph layout: places nodes in columns from left to right and routes labeled edges between them.
 *
 * dagre assigns the columns, orders each column and chooses the coordinates. Its edges are
 * polylines through the column centers, which can cut across a neighboring node or label. This
 * module therefore routes each edge horizontally through every column and changes its height only
 * between columns.
 *
 * Invariants:
 *   nodes-never-overlap: Nodes and labels do not overlap each other.
 *   edges-avoid-nodes: No edge passes through a node or a label.
 *   layout-is-deterministic: The same input produces the same layout.
 */
import { Graph, layout } from '@dagrejs/dagre'
import { assert } from 'holdfast/internal'
import { at, get } from '../lookup.ts'

/** A position in pixels, measured from the top left corner of the layout. */
export interface Point {
  readonly x: number
  readonly y: number
}

/** The dimensions of a node or label, in pixels. */
export interface Size {
  readonly width: number
  readonly height: number
}

/** A node to place. Its id must be unique. */
export interface LayoutNode extends Size {
  readonly id: string
}

/** An edge between two different nodes, with the size of its label. */
export interface LayoutEdge {
  readonly source: string
  readonly target: string
  readonly label: Size
}

/** The path of an edge and the position of its label. */
export interface EdgeRoute {
  /** From source to target. The renderer curves between consecutive points of different heights. */
  readonly points: readonly Point[]
  /** The top left corner of the label. The edge runs along the bottom of the label. */
  readonly label: Point
}

/** The positions of all nodes and edges, in input order. */
export interface Layout extends Size {
  /** The top left corner of each node. */
  readonly nodes: readonly Point[]
  readonly routes: readonly EdgeRoute[]
}

/** The horizontal space between two columns, in which edges change height. */
const COLUMN_GAP = 44
const NODE_GAP = 32
const EDGE_GAP = 12

/**
 * Lays out a directed graph. Cycles and parallel edges are supported; callers must remove
 * self-loops.
 */
export function layOut(
  nodes: readonly LayoutNode[],
  edges: readonly LayoutEdge[],
  columnGap: number = COLUMN_GAP,
): Layout {
  if (nodes.length === 0) return { width: 0, height: 0, nodes: [], routes: [] }
  const { boxes, paths } = runDagre(nodes, edges, columnGap)
  const areas = [...boxes, ...paths.map(({ label }) => label)]
  const columnWidths = new Map<number, number>()
  for (const { x, width } of areas) columnWidths.set(x, Math.max(columnWidths.get(x) ?? 0, width))

  // dagre's own bounds leave out edges that pass above or below all nodes and labels.
  const heights = [
    ...areas.flatMap(({ y, height }) => [y - height / 2, y + height / 2]),
    ...paths.flatMap(({ waypoints }) => waypoints.map(({ y }) => y)),
  ]
  const top = heights.reduce((a, b) => Math.min(a, b))
  const cornerOf = ({ x, y, width, height }: Area): Point => ({
    x: x - width / 2,
    y: y - height / 2 - top,
  })
  const ports = assignPorts(paths)
  return {
    width: Math.max(...areas.map(({ x, width }) => x + width / 2)),
    height: heights.reduce((a, b) => Math.max(a, b)) - top,
    nodes: boxes.map(cornerOf),
    routes: paths.map((path) => ({
      points: routeEdge(path, ports, columnWidths).map(({ x, y }) => ({ x, y: y - top })),
      label: cornerOf(path.label),
    })),
  }
}

/** A rectangle positioned by its center. Everything in one column has the same `x`. */
interface Area extends Point, Size {}

/** One end of an edge: the node it attaches to, and the nearest waypoint. */
interface EdgeEnd {
  readonly box: Area
  readonly toward: Point
}

/** An edge as dagre places it, with one waypoint in each column between its ends. */
interface Path {
  readonly source: EdgeEnd
  readonly target: EdgeEnd
  readonly waypoints: readonly Point[]
  readonly label: Area
}

function runDagre(
  nodes: readonly LayoutNode[],
  edges: readonly LayoutEdge[],
  columnGap: number,
): { readonly boxes: readonly Area[]; readonly paths: readonly Path[] } {
  const graph = new Graph({ multigraph: true })
  // dagre puts a column of labels between two columns of nodes, and gives each gap half of
  // `ranksep`.
  graph.setGraph({ rankdir: 'LR', ranksep: 2 * columnGap, nodesep: NODE_GAP, edgesep: EDGE_GAP })
  // Generated keys, because a user's id could collide with dagre's internal node names.
  const keys = new Map(nodes.map(({ id }, index) => [id, `n${index}`]))
  // dagre writes its results into these objects.
  const boxes = new Map(nodes.map(({ id, width, height }) => [id, { x: 0, y: 0, width, height }]))
  for (const [id, box] of boxes) graph.setNode(get(keys, id), box)
  const placed = edges.map(({ source, target, label }, index) => {
    assert(source !== target, `the edge from '${source}' is not a self-loop`)
    const points: Point[] = []
    // With left-to-right columns, the label position 'l' is above the edge.
    const edge = { x: 0, y: 0, ...label, points, labelpos: 'l', labeloffset: 0 }
    graph.setEdge(get(keys, source), get(keys, target), edge, `e${index}`)
    return { source, target, edge }
  })
  layout(graph)
  const paths = placed.map(({ source, target, edge }): Path => {
    // The first and last points lie on the nodes' borders. `assignPorts` computes better ones.
    const waypoints = edge.points.slice(1, -1)
    return {
      source: { box: get(boxes, source), toward: at(waypoints, 0) },
      target: { box: get(boxes, target), toward: at(waypoints, waypoints.length - 1) },
      waypoints,
      label: edge,
    }
  })
  return { boxes: [...boxes.values()], paths }
}

/** Spreads the edges on each side of a node evenly, in an order that avoids crossings. */
function assignPorts(paths: readonly Path[]): ReadonlyMap<EdgeEnd, Point> {
  const ports = new Map<EdgeEnd, Point>()
  const ends = paths.flatMap(({ source, target }) => [source, target])
  for (const [box, ofBox] of Map.groupBy(ends, (end) => end.box)) {
    for (const [side, ofSide] of Map.groupBy(ofBox, ({ toward }) => Math.sign(toward.x - box.x))) {
      const x = box.x + (side * box.width) / 2
      const spacing = box.height / (ofSide.length + 1)
      for (const [index, end] of ofSide.toSorted((a, b) => a.toward.y - b.toward.y).entries())
        ports.set(end, { x, y: box.y - box.height / 2 + (index + 1) * spacing })
    }
  }
  return ports
}

/** Crosses each column horizontally, at the height that dagre reserved for the edge (edges-avoid-nodes). */
function routeEdge(
  { source, target, waypoints }: Path,
  ports: ReadonlyMap<EdgeEnd, Point>,
  columnWidths: ReadonlyMap<number, number>,
): readonly Point[] {
  const direction = Math.sign(target.box.x - source.box.x)
  const halfWidth = (x: number): number => (direction * (columnWidths.get(x) ?? 0)) / 2
  const entry = (x: number, y: number): Point => ({ x: x - halfWidth(x), y })
  const exit = (x: number, y: number): Point => ({ x: x + halfWidth(x), y })
  const [start, end] = [get(ports, source), get(ports, target)]
  return [
    start,
    exit(source.box.x, start.y),
    ...waypoints.flatMap(({ x, y }) => [entry(x, y), exit(x, y)]),
    entry(target.box.x, end.y),
    end,
  ]
}
