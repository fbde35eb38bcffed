/**
 * The call graph: the handlers of a system in topological order, with callers before callees.
 *
 * Each analysis visits the handlers once in this order instead of following paths, whose number
 * grows exponentially. A system with 1,000 services and 5,000 edges takes 5,000 steps.
 *
 * Invariants:
 *   callers-precede-callees: Outside a cycle, a caller comes before all of its callees.
 *   cycle-membership-is-exact: A handler is in `cycleOf` if and only if a chain of calls leads back to it. The members
 *     of a cycle are adjacent in the order.
 */
import { stronglyConnectedComponents } from './components.ts'
import { at, get } from '../lookup.ts'
import type { Graph, HandlerNode, HandlerCall } from '../graph.ts'

/** A call from one handler to another. */
export interface CallStep extends HandlerCall {
  /** The index of the callee. */
  readonly to: number
}

/** The calls of each handler, by index. */
type CallSteps = readonly (readonly CallStep[])[]

/** The handlers in topological order, with their calls and cycles. */
export interface CallGraph {
  readonly handlers: readonly HandlerNode[]
  readonly steps: CallSteps
  /** For each handler in a cycle, all handlers in its strongly connected component. */
  readonly cycleOf: ReadonlyMap<number, readonly number[]>
  /** One shortest cycle for each strongly connected component that has any. */
  readonly shortestCycles: readonly (readonly number[])[]
}

/** Builds the call graph of a system. */
export function buildCallGraph(graph: Graph): CallGraph {
  const targets = targetsOf(graph.handlers)
  const groups = stronglyConnectedComponents(targets).toReversed()
  const order = groups.flat()
  const positionOf = new Map(order.map((index, position) => [index, position]))
  const handlers = order.map((index) => at(graph.handlers, index))
  const steps = order.map((index, position) =>
    at(handlers, position).calls.map((use, callIndex) => ({
      ...use,
      to: get(positionOf, at(at(targets, index), callIndex)),
    })),
  )
  const cycles = groups
    .map((group) => group.map((index) => get(positionOf, index)))
    .filter((group) => group.length > 1 || callsItself(steps, at(group, 0)))
  return {
    handlers,
    steps,
    cycleOf: new Map(cycles.flatMap((cycle) => cycle.map((position) => [position, cycle]))),
    shortestCycles: cycles.map((cycle) => findShortestCycle(steps, at(cycle, 0))),
  }
}

/** Returns the indexes of each handler's callees. */
function targetsOf(handlers: readonly HandlerNode[]): number[][] {
  const positions = new Map(handlers.map(({ name }, index) => [name, index]))
  return handlers.map(({ calls }) =>
    calls.map(({ edge }) => get(positions, `${edge.target}.${edge.operation}`)),
  )
}

function callsItself(steps: CallSteps, position: number): boolean {
  return at(steps, position).some(({ to }) => to === position)
}

/** Finds the shortest cycle through `start` by breadth-first search. `start` must be in a cycle. */
function findShortestCycle(steps: CallSteps, start: number): readonly number[] {
  const predecessors = new Map<number, number>()
  const queue = [start]
  for (const each of queue) {
    for (const { to } of at(steps, each)) {
      if (to === start) return reconstructPath(predecessors, start, each)
      if (predecessors.has(to)) continue
      predecessors.set(to, each)
      queue.push(to)
    }
  }
  return [start]
}

function reconstructPath(
  predecessors: ReadonlyMap<number, number>,
  start: number,
  end: number,
): number[] {
  const found = [end]
  for (let each = end; each !== start; found.push(each)) each = get(predecessors, each)
  return found.toReversed()
}
