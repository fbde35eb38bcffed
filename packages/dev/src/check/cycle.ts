/**
 * Finds short cycles in a dependency graph.
 *
 * Every cycle lies within one strongly connected component, and Tarjan's algorithm finds all
 * components in one pass. Within a component, a breadth-first search from an edge's target back to
 * its source gives the shortest cycle through that edge.
 *
 * Invariants:
 *   Y1. Components are found in O(edges) time and without recursion, so depth is unlimited.
 *   Y2. A returned cycle is always real, and is the shortest found within VISITS_MAX edge visits.
 *       The search from the first edge always runs to completion. If every edge lies on a cycle of
 *       the requested kind, one is therefore found despite the limit.
 *
 * Source: Tarjan, Depth-First Search and Linear Graph Algorithms (1972).
 */
import { stronglyConnectedComponents } from './components.ts'
import type { Dependency, DependencyKind, DependencyGraph } from './dependency.ts'

/** The kind of cycle to search for. */
export interface CycleKind {
  /** The cycle must contain an edge of this kind. */
  readonly through: DependencyKind
  /** The kinds allowed for all other edges. */
  readonly others: ReadonlySet<DependencyKind>
}

/** A list of edges in which each edge ends where the next begins. */
export type Cycle = readonly Dependency[]

/** After this many edge visits, no new search starts and the shortest cycle so far is returned. */
export const VISITS_MAX = 1_000_000

/**
 * Returns the strongly connected components over edges of the given kinds, omitting those with a
 * single node.
 */
export function findCyclicComponents(
  graph: DependencyGraph,
  kinds: ReadonlySet<DependencyKind>,
): readonly (readonly number[])[] {
  const targets = graph.map((edges) =>
    edges.filter(({ kind }) => kinds.has(kind)).map(({ to }) => to),
  )
  return stronglyConnectedComponents(targets).filter((component) => component.length > 1)
}

/**
 * Returns the shortest cycle of the given kind in a component, or `undefined` if there is none or
 * `visits` runs out before one is found.
 */
export function shortestCycle(
  graph: DependencyGraph,
  component: readonly number[],
  { through, others, visits }: CycleKind & { readonly visits: { remaining: number } },
): Cycle | undefined {
  const members = new Set(component)
  // If `others` excludes `through`, a topological order of the `others` edges prunes the search. If
  // those edges form a cycle themselves, the order is unreliable, but `list-append.ts` then reports
  // that cycle as a more severe anomaly.
  const positions = others.has(through) ? undefined : topologicalPositions(graph, members, others)
  let best: Cycle | undefined
  for (const node of component) {
    for (const edge of graph[node] ?? []) {
      if (visits.remaining <= 0) return best
      if (edge.kind !== through || !members.has(edge.to)) continue
      const back = shortestPath(graph, edge, { members, others, visits, positions })
      if (back === undefined) continue
      if (best === undefined || back.length + 1 < best.length) best = [edge, ...back]
      // No cycle has fewer than two edges.
      if (best.length === 2) return best
    }
  }
  return best
}

/** Returns the position of each node in a topological order of the edges of the given kinds. */
function topologicalPositions(
  graph: DependencyGraph,
  members: ReadonlySet<number>,
  kinds: ReadonlySet<DependencyKind>,
): ReadonlyMap<number, number> {
  const positions = new Map<number, number>()
  const outgoingEdges = (node: number): Cycle =>
    (graph[node] ?? []).filter(({ kind, to }) => kinds.has(kind) && members.has(to))
  const seen = new Set<number>()
  for (const root of members) {
    const path = seen.has(root) ? [] : [{ node: root, edges: outgoingEdges(root), next: 0 }]
    seen.add(root)
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const to = top.edges[top.next++]?.to
      if (to === undefined) {
        positions.set(top.node, -positions.size)
        path.pop()
      } else if (!seen.has(to)) {
        seen.add(to)
        path.push({ node: to, edges: outgoingEdges(to), next: 0 })
      }
    }
  }
  return positions
}

/** Returns the shortest path from an edge's target back to its source. */
function shortestPath(
  graph: DependencyGraph,
  { from: goal, to: start }: Dependency,
  search: {
    readonly members: ReadonlySet<number>
    readonly others: ReadonlySet<DependencyKind>
    readonly visits: { remaining: number }
    readonly positions: ReadonlyMap<number, number> | undefined
  },
): Cycle | undefined {
  // A node that follows the goal in topological order cannot reach it.
  const last = search.positions?.get(goal) ?? Infinity
  const isAfterGoal = (node: number): boolean => (search.positions?.get(node) ?? -Infinity) > last
  if (isAfterGoal(start)) return undefined
  const parentEdges = new Map<number, Dependency>()
  const queue = [start]
  for (const node of queue) {
    for (const edge of graph[node] ?? []) {
      search.visits.remaining--
      if (!search.others.has(edge.kind) || !search.members.has(edge.to)) continue
      if (edge.to === start || parentEdges.has(edge.to) || isAfterGoal(edge.to)) continue
      parentEdges.set(edge.to, edge)
      if (edge.to === goal) return pathTo(goal, start, parentEdges)
      queue.push(edge.to)
    }
  }
  return undefined
}

function pathTo(goal: number, start: number, parentEdges: ReadonlyMap<number, Dependency>): Cycle {
  const path: Dependency[] = []
  for (let node = goal; node !== start;) {
    const edge = parentEdges.get(node)
    if (edge === undefined) return path
    path.unshift(edge)
    node = edge.from
  }
  return path
}
