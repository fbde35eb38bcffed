/**
 * Finds the work that no timer may overtake. It does no I/O.
 *
 * A payment is a pivot, or a step or a child job with `maxAttempts: 1` that does not say `compensate: false`. Nothing
 * can stop it or ask for its outcome, and a function takes the end of a timer for a sign that it has not happened.
 *
 * Invariants:
 *   timers-wait-for-payments: No sleep, no wait and no deadline ends by its time while a payment of the run or of a
 *     descendant is in progress. One that has lost a race before it began does not begin.
 *   late-payment-voids-the-deadline: A deadline that has passed before a payment without a compensation has succeeded
 *     no longer applies.
 */
import type { Journal } from './journal.ts'
import type { Request } from './requests.ts'
import { hasEnded, isUnknownPivot, type Payments } from './states.ts'
import { isOutcomeUnknown } from './unknown-outcomes.ts'

/** True for a payment that is no pivot. */
export function isSingleAttempt(request: Request): boolean {
  if (request.isPivot === true || request.mayStand === true) return false
  if (request.kind === 'step') return request.retry.maxAttempts === 1
  return 'job' in request && request.workflow === undefined && request.job.retry.maxAttempts === 1
}

/** Summarizes the payments among the steps that a function has asked for. */
export function findPayments(journal: Journal, requests: ReadonlyMap<string, Request>): Payments {
  let isPaying: boolean | undefined
  let paidAtMs: number | undefined
  for (const request of requests.values()) {
    const entry = (request.isPivot || isSingleAttempt(request)) && journal.get(request.name)
    if (!entry) continue
    const { step, undo, children, compensation } = entry
    if (step.state === 'succeeded' && (compensation === undefined || children !== undefined))
      paidAtMs = Math.max(paidAtMs ?? 0, step.endedAtMs)
    // A run that stops a child job still waits for its only attempt.
    if (hasEnded(step) || (children === undefined ? undo !== undefined : hasEnded(undo))) continue
    if (children !== undefined || isUnknownPivot(entry) || isOutcomeUnknown(entry)) isPaying = true
  }
  return { isPaying, paidAtMs }
}

/** Returns the keys of the steps whose child workflows may be paying. Those of a failed step may not have stopped. */
export function listPayingKeys(journal: Journal, requests: ReadonlyMap<string, Request>): string[] {
  return [...requests.values()].flatMap((request) => {
    if (!('job' in request) || request.workflow === undefined || request.mayStand) return []
    const entry = journal.get(request.name)
    const isOpen = entry !== undefined && entry.step.state !== 'succeeded' && !hasEnded(entry.undo)
    return (isOpen && entry.children?.key) || []
  })
}
