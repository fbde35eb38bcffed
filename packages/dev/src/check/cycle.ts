/**
 * Cycles in a graph of dependencies: where they are, and a short one to look at.
 *
 * Intuition: a cycle lies inside one strongly connected component, and Tarjan's algorithm finds all
 * of these in one walk. Inside a component, a search in breadth from the end of an arrow back to its
 * beginning gives the shortest cycle through that arrow.
 *
 * Invariants:
 *   Y1. Components are found in O(arrows); without recursion, so that depth has no limit.
 *   Y2. The cycle is the shortest of those looked for within VISITS_MAX arrows, and it is always real.
 *       The first search always ends, so that where every arrow lies on a cycle one is found.
 *
 * Source: Tarjan, Depth-First Search and Linear Graph Algorithms (1972).
 */
import { stronglyConnectedComponents } from './components.ts'
import type { Dependency, DependencyKind, Graph } from './dependency.ts'

/** Which cycles are looked for. */
export interface CycleKind {
  /** One arrow of this kind. */
  readonly through: DependencyKind
  /** The kinds of all other arrows. */
  readonly others: ReadonlySet<DependencyKind>
}

/** A cycle: each arrow ends where the next begins. */
export type Cycle = readonly Dependency[]

/** After so many arrows no further search begins, and the best cycle so far is taken. */
export const VISITS_MAX = 1_000_000

/** Nodes that reach each other over arrows of these kinds; components of one node are left out. */
export function components(
  graph: Graph,
  kinds: ReadonlySet<DependencyKind>,
): readonly (readonly number[])[] {
  const targets = graph.map((edges) =>
    edges.filter(({ kind }) => kinds.has(kind)).map(({ to }) => to),
  )
  return stronglyConnectedComponents(targets).filter((component) => component.length > 1)
}

/**
 * The shortest cycle of its kind in a component; `undefined` if there is none, or none was found before
 * `visits` were used up.
 */
export function shortestCycle(
  graph: Graph,
  component: readonly number[],
  { through, others, visits }: CycleKind & { readonly visits: { left: number } },
): Cycle | undefined {
  const inside = new Set(component)
  // The others alone have no cycle here, or else a worse anomaly is reported: they have an order.
  const places = others.has(through) ? undefined : placesIn(graph, inside, others)
  let best: Cycle | undefined
  for (const node of component) {
    for (const arrow of graph[node] ?? []) {
      if (visits.left <= 0) return best
      if (arrow.kind !== through || !inside.has(arrow.to)) continue
      const back = shortestPath(graph, arrow, { inside, others, visits, places })
      if (back === undefined) continue
      if (best === undefined || back.length + 1 < best.length) best = [arrow, ...back]
      // Two is the fewest that there can be.
      if (best.length === 2) return best
    }
  }
  return best
}

/** The place of each node in an order in which all arrows of these kinds point forward. */
function placesIn(
  graph: Graph,
  inside: ReadonlySet<number>,
  kinds: ReadonlySet<DependencyKind>,
): ReadonlyMap<number, number> {
  const places = new Map<number, number>()
  const arrowsOf = (node: number): Cycle =>
    (graph[node] ?? []).filter(({ kind, to }) => kinds.has(kind) && inside.has(to))
  const seen = new Set<number>()
  for (const root of inside) {
    const path = seen.has(root) ? [] : [{ node: root, arrows: arrowsOf(root), next: 0 }]
    seen.add(root)
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const to = top.arrows[top.next++]?.to
      if (to === undefined) {
        places.set(top.node, -places.size)
        path.pop()
      } else if (!seen.has(to)) {
        seen.add(to)
        path.push({ node: to, arrows: arrowsOf(to), next: 0 })
      }
    }
  }
  return places
}

/** The shortest way from the end of an arrow back to its beginning. */
function shortestPath(
  graph: Graph,
  { from: goal, to: start }: Dependency,
  field: {
    readonly inside: ReadonlySet<number>
    readonly others: ReadonlySet<DependencyKind>
    readonly visits: { left: number }
    readonly places: ReadonlyMap<number, number> | undefined
  },
): Cycle | undefined {
  // What stands behind the goal in an order of the arrows cannot lead to it.
  const last = field.places?.get(goal) ?? Infinity
  const isBehind = (node: number): boolean => (field.places?.get(node) ?? -Infinity) > last
  if (isBehind(start)) return undefined
  const arrivals = new Map<number, Dependency>()
  const queue = [start]
  for (const node of queue) {
    for (const arrow of graph[node] ?? []) {
      field.visits.left--
      if (!field.others.has(arrow.kind) || !field.inside.has(arrow.to)) continue
      if (arrow.to === start || arrivals.has(arrow.to) || isBehind(arrow.to)) continue
      arrivals.set(arrow.to, arrow)
      if (arrow.to === goal) return pathTo(goal, start, arrivals)
      queue.push(arrow.to)
    }
  }
  return undefined
}

function pathTo(goal: number, start: number, arrivals: ReadonlyMap<number, Dependency>): Cycle {
  const path: Dependency[] = []
  for (let node = goal; node !== start;) {
    const arrow = arrivals.get(node)
    if (arrow === undefined) return path
    path.unshift(arrow)
    node = arrow.from
  }
  return path
}
