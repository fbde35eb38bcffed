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
import { type Entry, hasEnded, isUnknownPivot, type Payments } from './states.ts'
import { isOutcomeUnknown } from './unknown-outcomes.ts'

/** True for a payment that is no pivot. */
export function isSingleAttempt(request: Request): boolean {
  if (request.isPivot === true || request.mayStand === true) return false
  if (request.kind === 'step') return request.retry.maxAttempts === 1
  return 'job' in request && request.workflow === undefined && request.job.retry.maxAttempts === 1
}

function isPayment(request: Request): boolean {
  return request.isPivot === true || isSingleAttempt(request)
}

/** Returns the `paidAtMs` of some steps and one more. */
export function addPayment(
  paidAtMs: number | undefined,
  request: Request,
  { step, children, compensation }: Entry,
): number | undefined {
  const stands = compensation === undefined || children !== undefined
  if (step.state !== 'succeeded' || !stands || !isPayment(request)) return paidAtMs
  return Math.max(paidAtMs ?? 0, step.endedAtMs)
}

/** Summarizes the payments of a function, from its open steps and the `paidAtMs` of the outcomes that it has. */
export function findPayments(
  journal: Journal,
  replay: { readonly open: readonly Request[]; readonly paidAtMs: number | undefined },
): Payments {
  let isPaying: boolean | undefined
  let { paidAtMs } = replay
  for (const request of replay.open) {
    const entry = isPayment(request) && journal.get(request.name)
    if (!entry) continue
    const { step, undo, children } = entry
    paidAtMs = addPayment(paidAtMs, request, entry)
    // A run that stops a child job still waits for its only attempt.
    if (hasEnded(step) || (children === undefined ? undo !== undefined : hasEnded(undo))) continue
    if (children !== undefined || isUnknownPivot(entry) || isOutcomeUnknown(entry)) isPaying = true
  }
  return { isPaying, paidAtMs }
}

/** Returns the keys of the steps whose child workflows may be paying. Those of a failed step may not have stopped. */
export function listPayingKeys(journal: Journal, requests: ReadonlyMap<string, Request>): string[] {
  return journal.active.flatMap(({ name, step, undo, children }) => {
    const request = requests.get(name)
    if (request === undefined || !('job' in request)) return []
    if (request.workflow === undefined || request.mayStand) return []
    const isOpen = step.state !== 'succeeded' && !hasEnded(undo)
    return (isOpen && children?.key) || []
  })
}
