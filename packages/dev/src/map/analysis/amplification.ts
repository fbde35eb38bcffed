/**
 * Retry amplification: how many downstream requests one incoming request can cause.
 *
 * Each layer that makes three attempts triples the load from the layer above. Three such layers
 * turn one request into 27, and they do so when the lowest layer is already failing. A retry budget
 * reduces the factor from 3 to 1.1. Retry suppression, in which a caller that gives up marks its
 * error as not retryable, lets only the last layer multiply.
 *
 * For a handler v that is called over edges u→v with A attempts, `times` times per execution of u:
 *
 *   base      Σ base(u) · times                          nothing fails
 *   product   Σ product(u) · times · A                   everything fails; only A limits it
 *   bounded   Σ bounded(u) · times · min(A, 1 + ratio)   long-run average with retry budgets
 *   down      Σ base(u) · times · A                      v is down; retries are suppressed
 *
 * Invariants:
 *   product-is-the-upper-bound: base ≤ bounded ≤ product, and base ≤ down ≤ product.
 *   unprotected-amplification-equals-product: Without retry budgets, bounded = product. Without retry suppression, down
 *     = product.
 *   cycles-amplify-without-bound: In a cycle and downstream of it, every value is Infinity rather than a large number.
 *   thresholds-check-the-product: `product` limits a single request. `bounded` limits the average over many requests,
 *     apart from the retries that a full budget allows at once. Thresholds check `product`, because the budget may be
 *     full.
 *   bounded-ignores-retry-suppression: `bounded` does not rely on retry suppression. If a response is lost, the caller
 *     never learns that the error was marked as not retryable.
 *
 * Based on Google, "Site Reliability Engineering", chapters 21 and 22, and on Finagle's
 * RetryBudget.
 */
import { at } from '../lookup.ts'
import type { CallGraph, CallStep } from './call-graph.ts'

/** The number of requests that reach a handler for each request at the root. */
export interface Load {
  /** The number of requests if nothing fails. */
  readonly base: number
  /** The number of requests if everything fails and only the attempt limits apply. */
  readonly product: number
  /** The long-run maximum under both attempt limits and retry budgets. */
  readonly bounded: number
  /**
   * The number of requests while this handler is down, if retry suppression stops all but its
   * direct callers from retrying.
   */
  readonly down: number
  /** The caller that sends the most requests. It is `undefined` at the root and in a cycle. */
  readonly heaviest: { readonly caller: number; readonly product: number } | undefined
}

const NONE = uniformLoad(0)
const ONE = uniformLoad(1)
const UNBOUNDED = uniformLoad(Infinity)

function uniformLoad(count: number): Load {
  return { base: count, product: count, bounded: count, down: count, heaviest: undefined }
}

/** Returns the load that one request at `root` puts on each handler that it reaches, by index. */
export function computeLoads(callGraph: CallGraph, root: number): ReadonlyMap<number, Load> {
  const { handlers, steps, cycleOf } = callGraph
  const loads = new Map<number, Load>()
  const markUnbounded = (cycle: readonly number[]): void =>
    cycle.forEach((each) => loads.set(each, UNBOUNDED))
  const rootCycle = cycleOf.get(root)
  if (rootCycle === undefined) loads.set(root, ONE)
  else markUnbounded(rootCycle)
  let visited = 0
  for (let index = rootCycle?.[0] ?? root; index < handlers.length; index += 1) {
    const load = loads.get(index)
    if (load === undefined) continue
    for (const step of at(steps, index)) {
      const cycle = cycleOf.get(step.to)
      if (cycle === undefined)
        loads.set(step.to, addLoad(loads.get(step.to) ?? NONE, load, index, step))
      else markUnbounded(cycle)
    }
    visited += 1
    // Most paths are short, so stop early instead of scanning every handler of a large system.
    if (visited === loads.size) break
  }
  return loads
}

function addLoad(load: Load, from: Load, caller: number, { times, edge }: CallStep): Load {
  const { attemptsMax, budgetRatio, suppressesRetries } = edge.policy
  const bounded = from.bounded * times * Math.min(attemptsMax, 1 + (budgetRatio ?? Infinity))
  const product = from.product * times * attemptsMax
  return {
    base: load.base + from.base * times,
    product: load.product + product,
    bounded: load.bounded + bounded,
    down: load.down + (suppressesRetries ? from.base : from.product) * times * attemptsMax,
    heaviest: product > (load.heaviest?.product ?? 0) ? { caller, product } : load.heaviest,
  }
}

/** Returns the path from the root to `target` that carries the most requests. */
export function findHeaviestPath(
  loads: ReadonlyMap<number, Load>,
  target: number,
): readonly number[] {
  const path = [target]
  for (let each = loads.get(target); each?.heaviest !== undefined;) {
    path.push(each.heaviest.caller)
    each = loads.get(each.heaviest.caller)
  }
  return path.toReversed()
}
