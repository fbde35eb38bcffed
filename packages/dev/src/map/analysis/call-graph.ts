/**
 * The call graph: the handlers of a system in topological order, with callers before callees.
 *
 * Each analysis visits the handlers once in this order instead of following paths, whose number
 * grows exponentially. A system with 1,000 services and 5,000 edges takes 5,000 steps.
 *
 * Invariants:
 *   N1. Outside a cycle, a caller comes before all of its callees.
 *   N2. A handler is in `cycleOf` if and only if a chain of calls leads back to it. The members of
 *       a cycle are adjacent in the order.
 */
import { stronglyConnectedComponents } from '../../check/index.ts'
import { at, get } from '../at.ts'
import type { Graph, HandlerNode, Use } from '../graph.ts'

/** A call from one handler to another. */
export interface Step extends Use {
  /** The index of the callee. */
  readonly to: number
}

/** The calls of each handler, by index. */
type Steps = readonly (readonly Step[])[]

/** The handlers in topological order, with their calls and cycles. */
export interface Calling {
  readonly handlers: readonly HandlerNode[]
  readonly steps: Steps
  /** For each handler in a cycle, all handlers in its strongly connected component. */
  readonly loopOf: ReadonlyMap<number, readonly number[]>
  /** One shortest cycle for each strongly connected component that has any. */
  readonly rings: readonly (readonly number[])[]
}

/** Builds the call graph of a system. */
export function callingOf(graph: Graph): Calling {
  const targets = targetsOf(graph.handlers)
  const groups = stronglyConnectedComponents(targets).toReversed()
  const order = groups.flat()
  const placeOf = new Map(order.map((index, place) => [index, place]))
  const handlers = order.map((index) => at(graph.handlers, index))
  const steps = order.map((index, place) =>
    at(handlers, place).calls.map((use, which) => ({
      ...use,
      to: get(placeOf, at(at(targets, index), which)),
    })),
  )
  const loops = groups
    .map((group) => group.map((index) => get(placeOf, index)))
    .filter((group) => group.length > 1 || callsItself(steps, at(group, 0)))
  return {
    handlers,
    steps,
    loopOf: new Map(loops.flatMap((loop) => loop.map((place) => [place, loop]))),
    rings: loops.map((loop) => shortestRing(steps, at(loop, 0))),
  }
}

/** Returns the indexes of each handler's callees. */
function targetsOf(handlers: readonly HandlerNode[]): number[][] {
  const positions = new Map(handlers.map(({ name }, index) => [name, index]))
  return handlers.map(({ calls }) =>
    calls.map(({ arrow }) => get(positions, `${arrow.target}.${arrow.operation}`)),
  )
}

function callsItself(steps: Steps, place: number): boolean {
  return at(steps, place).some(({ to }) => to === place)
}

/** Finds the shortest cycle through `start` by breadth-first search. `start` must be in a cycle. */
function shortestRing(steps: Steps, start: number): readonly number[] {
  const cameFrom = new Map<number, number>()
  const queue = [start]
  for (const each of queue) {
    for (const { to } of at(steps, each)) {
      if (to === start) return trail(cameFrom, start, each)
      if (cameFrom.has(to)) continue
      cameFrom.set(to, each)
      queue.push(to)
    }
  }
  return [start]
}

function trail(cameFrom: ReadonlyMap<number, number>, start: number, end: number): number[] {
  const found = [end]
  for (let each = end; each !== start; found.push(each)) each = get(cameFrom, each)
  return found.toReversed()
}
