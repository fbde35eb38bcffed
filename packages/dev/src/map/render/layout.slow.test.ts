/**
 * Checks the layout invariants geometrically, on random graphs and on specific shapes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { at, get } from '../lookup.ts'
import { type LayoutEdge, type LayoutNode, layOut, type Point, type Size } from './layout.ts'

interface Rectangle extends Point, Size {}

/** Allows for floating-point error, in pixels. */
const TOLERANCE = 1e-6

const graphs = fc.integer({ min: 1, max: 10 }).chain((count) =>
  fc.record({
    nodes: fc.tuple(
      ...Array.from({ length: count }, (_, index) =>
        fc.record({
          id: fc.constant<string>(`b${index}`),
          width: fc.integer({ min: 40, max: 200 }),
          height: fc.integer({ min: 20, max: 120 }),
        }),
      ),
    ),
    edges: fc
      .array(
        fc.record({
          source: fc.nat(count - 1).map((each) => `b${each}`),
          target: fc.nat(count - 1).map((each) => `b${each}`),
          label: fc.record({
            width: fc.integer({ min: 10, max: 150 }),
            height: fc.integer({ min: 15, max: 60 }),
          }),
        }),
        { maxLength: 16 },
      )
      .map((all) => all.filter(({ source, target }) => source !== target)),
  }),
)

function overlaps(a: Rectangle, b: Rectangle): boolean {
  const overlapX = a.x + a.width > b.x + TOLERANCE && b.x + b.width > a.x + TOLERANCE
  return overlapX && a.y + a.height > b.y + TOLERANCE && b.y + b.height > a.y + TOLERANCE
}

/** The bounding box of a segment, which also contains the curve that the renderer draws for it. */
function boundsOf(a: Point, b: Point): Rectangle {
  const [x, y] = [Math.min(a.x, b.x), Math.min(a.y, b.y)]
  return { x, y, width: Math.abs(a.x - b.x), height: Math.abs(a.y - b.y) }
}

function isOnSide({ x, y }: Point, area: Rectangle): boolean {
  const distance = Math.min(Math.abs(x - area.x), Math.abs(x - area.x - area.width))
  return distance < TOLERANCE && y > area.y && y < area.y + area.height
}

/**
 * Asserts `nodes-never-overlap` and `edges-avoid-nodes`, that each edge connects its nodes, and that everything is
 * within the bounds.
 */
function assertValidLayout(nodes: readonly LayoutNode[], edges: readonly LayoutEdge[]): void {
  const { routes, nodes: corners, width, height } = layOut(nodes, edges)
  const placed = new Map(nodes.map((each, index) => [each.id, { ...each, ...at(corners, index) }]))
  const labels = edges.map(({ label }, index) => ({ ...label, ...at(routes, index).label }))
  const areas = [...placed.values(), ...labels]
  const segments = routes.flatMap(({ points }) =>
    points.slice(1).map((point, index) => boundsOf(at(points, index), point)),
  )

  for (const [index, area] of areas.entries()) {
    assert.ok(
      !areas.slice(index + 1).some((other) => overlaps(area, other)),
      'nodes-never-overlap is violated',
    )
    assert.ok(!segments.some((segment) => overlaps(area, segment)), 'edges-avoid-nodes is violated')
  }
  for (const [index, { source, target }] of edges.entries()) {
    const { points } = at(routes, index)
    assert.ok(isOnSide(at(points, 0), get(placed, source)))
    assert.ok(isOnSide(at(points, points.length - 1), get(placed, target)))
    const label = at(labels, index)
    const isBelowLabel = ({ x, y }: Point): boolean =>
      x <= label.x + TOLERANCE && Math.abs(y - label.y - label.height) < TOLERANCE
    assert.ok(points.some(isBelowLabel), 'the edge does not run along its label')
  }
  for (const each of [...areas, ...segments]) {
    assert.ok(each.x > -TOLERANCE && each.x + each.width < width + TOLERANCE)
    assert.ok(each.y > -TOLERANCE && each.y + each.height < height + TOLERANCE)
  }
}

function node(id: string): LayoutNode {
  return { id, width: 60, height: 40 }
}

function edge(pair: string): LayoutEdge {
  const [source = '', target = ''] = pair.split('>')
  return { source, target, label: { width: 30, height: 15 } }
}

test('nodes-never-overlap, edges-avoid-nodes: nothing overlaps in the layout of a random graph', async () => {
  await fc.assert(
    fc.property(graphs, ({ nodes, edges }) => assertValidLayout(nodes, edges)),
    { numRuns: 200 },
  )
})

test('nodes-never-overlap, edges-avoid-nodes: nothing overlaps in a graph with cycles', () => {
  assertValidLayout(['a', 'b', 'c', 'd'].map(node), ['a>b', 'b>a', 'b>c', 'c>d', 'd>a'].map(edge))
})

test('nodes-never-overlap, edges-avoid-nodes: parallel edges have separate ports and labels', () => {
  const [nodes, edges] = [['a', 'b'].map(node), ['a>b', 'a>b', 'a>b', 'b>a', 'b>a'].map(edge)]

  assertValidLayout(nodes, edges)
  const ports = layOut(nodes, edges).routes.flatMap(({ points }) => [points[0], points.at(-1)])
  assert.equal(new Set(ports.map((port) => JSON.stringify(port))).size, 10)
})

test('nodes-never-overlap, edges-avoid-nodes: nothing overlaps in a deep graph of the largest size that is rendered', () => {
  const nodes = Array.from({ length: 120 }, (_, index) => node(`s${index}`))
  const edges = Array.from({ length: 400 }, (_, index) => {
    const distance = index < 120 ? 1 : 2 + (index % 7)
    return edge(`s${index % 120}>s${(index + distance) % 120}`)
  })

  assertValidLayout(nodes, edges)
})

test('a node id may be any string', () => {
  const ids = ['__proto__', 'constructor', '_root', '']

  assertValidLayout(ids.map(node), ['__proto__>constructor', '_root>'].map(edge))
})

test('nodes are reordered to avoid crossings', () => {
  // These edges cross if the nodes stay in alphabetical order.
  const edges = ['a>f', 'a>e', 'b>e', 'b>d', 'c>d'].map(edge)

  const { routes } = layOut(['a', 'b', 'c', 'd', 'e', 'f'].map(node), edges)

  const order = (index: number): readonly unknown[] =>
    routes.toSorted((a, b) => at(a.points, index).y - at(b.points, index).y)
  for (const index of at(routes, 0).points.keys()) assert.deepEqual(order(index), order(0))
})

test('layout-is-deterministic: the same input produces the same layout', async () => {
  await fc.assert(
    fc.property(graphs, ({ nodes, edges }) => {
      assert.deepEqual(layOut(nodes, edges), layOut(nodes, edges))
    }),
    { numRuns: 20 },
  )
})

test('a self-loop is rejected', () => {
  assert.throws(() => layOut([node('a')], [edge('a>a')]), /self-loop/)
})

test('an empty graph has an empty layout', () => {
  assert.deepEqual(layOut([], []), { width: 0, height: 0, nodes: [], routes: [] })
})
