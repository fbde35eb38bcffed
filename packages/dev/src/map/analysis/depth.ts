/**
 * Synchronous call depth: the length of the longest chain of nested calls below each handler.
 *
 * Invariants:
 *   depth-follows-deepest-callee: A handler that makes no calls has depth 0. A caller's depth is that of its deepest
 *     callee plus 1.
 *   cycles-have-unbounded-depth: A handler that reaches a cycle has unbounded depth.
 */
import { at } from '../lookup.ts'
import type { CallGraph } from './call-graph.ts'

/** Returns the call depth of each handler, by index. */
export function computeDepths({ handlers, steps, cycleOf }: CallGraph): readonly number[] {
  const depths: number[] = []
  for (let index = handlers.length - 1; index >= 0; index -= 1) {
    // A handler in a cycle may have callees that are not computed yet, but its depth does not
    // depend on them.
    depths[index] = cycleOf.has(index)
      ? Infinity
      : at(steps, index).reduce((deepest, { to }) => Math.max(deepest, at(depths, to) + 1), 0)
  }
  return depths
}
