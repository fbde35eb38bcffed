/**
 * Worst-case latency: how long a handler may wait for its dependencies.
 *
 * A call never outlasts its deadline, including all attempts and backoff, so a handler waits at
 * most for the sum of the deadlines of its calls. Most other clients apply the timeout to each
 * attempt instead. That result is computed too, to show what the overall deadline saves.
 *
 * For an edge with deadline D and A attempts, and a callee that responds within W:
 *
 *   enforced    T = min(D, Σ min(aᵢ, W) + Σ Bᵢ)   a₁ = first timeout, aᵢ = remaining time, Bᵢ = max backoff
 *   unenforced  U = A · min(D, W) + Σ Bᵢ          D per attempt, without deadline propagation
 *   handler     W = work + Σ times · T            calls are sequential
 *
 * If the duration of the callee's own work is unknown, W is unbounded and T = D.
 *
 * Invariants:
 *   enforced-latency-fits-deadline: enforced ≤ D, and enforced ≤ unenforced.
 *   latency-bounds-are-monotonic: Neither value decreases when D, A or W increases.
 *   call-latencies-add-up: A handler waits for the sum of the latencies of its calls.
 */
import { backoffMsMax } from 'holdfast/internal'
import { at } from '../lookup.ts'
import type { CallGraph, CallStep } from './call-graph.ts'
import { type EdgePolicySummary, firstAttemptTimeoutMs } from '../edge-policy.ts'

/** The worst-case latency, with and without an overall deadline. */
export interface Latency {
  /** The limit that Holdfast enforces. */
  readonly enforcedMs: number
  /** The worst case if the deadline applied to each attempt separately. */
  readonly unenforcedMs: number
}

/** Returns the worst-case latency of one call to a callee that responds within `callee`. */
export function callLatency(policy: EdgePolicySummary, callee: Latency): Latency {
  return {
    enforcedMs: enforcedMs(policy, callee.enforcedMs),
    unenforcedMs:
      policy.attemptsMax * Math.min(policy.deadlineMs, callee.unenforcedMs) +
      totalBackoffMs(policy.attemptsMax),
  }
}

function enforcedMs(policy: EdgePolicySummary, calleeMs: number): number {
  const { deadlineMs, attemptsMax } = policy
  let durationMs = 0
  for (let attempt = 1; attempt <= attemptsMax && durationMs < deadlineMs; attempt += 1) {
    const attemptMs = attempt === 1 ? firstAttemptTimeoutMs(policy) : deadlineMs - durationMs
    durationMs += Math.min(attemptMs, calleeMs)
    if (attempt < attemptsMax) durationMs += backoffMsMax(attempt)
  }
  return Math.min(deadlineMs, durationMs)
}

/** Returns the maximum total backoff between the given number of attempts. */
function totalBackoffMs(attempts: number): number {
  let sumMs = 0
  for (let retry = 1; retry < attempts; retry += 1) sumMs += backoffMsMax(retry)
  return sumMs
}

/**
 * Returns the duration of a handler's own work in milliseconds, or `undefined` if it is unknown.
 */
export type WorkMs = (handler: string) => number | undefined

/** Returns how long each handler may wait for its dependencies, by index. */
export function computeWaits(callGraph: CallGraph, workMs: WorkMs): readonly Latency[] {
  const waits: Latency[] = []
  // Callees come after their callers, so iterating backward computes them first.
  for (let index = callGraph.handlers.length - 1; index >= 0; index -= 1) {
    waits[index] = sum(
      at(callGraph.steps, index).map((step) => stepLatency(callGraph, waits, step, workMs)),
    )
  }
  return waits
}

/** Returns the worst-case latency of the calls in one step, made sequentially. */
export function stepLatency(
  { handlers, cycleOf }: CallGraph,
  waits: readonly Latency[],
  { to, times, edge }: CallStep,
  workMs: WorkMs,
): Latency {
  const work = cycleOf.has(to) ? undefined : workMs(at(handlers, to).name)
  const callee = work === undefined ? UNBOUNDED : sum([at(waits, to), uniformLatency(work)])
  const one = callLatency(edge.policy, callee)
  return { enforcedMs: times * one.enforcedMs, unenforcedMs: times * one.unenforcedMs }
}

const UNBOUNDED: Latency = uniformLatency(Infinity)

function uniformLatency(ms: number): Latency {
  return { enforcedMs: ms, unenforcedMs: ms }
}

function sum(all: readonly Latency[]): Latency {
  return {
    enforcedMs: all.reduce((total, { enforcedMs: ms }) => total + ms, 0),
    unenforcedMs: all.reduce((total, { unenforcedMs: ms }) => total + ms, 0),
  }
}
