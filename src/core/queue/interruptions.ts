/**
 * Bounds the interruptions of a job or a step. They use no attempt, because a deploy must fail no work. But work that
 * is longer than the life of each worker, as in a serverless function, would otherwise start again forever.
 *
 * Invariants:
 *   interruptions-are-bounded: After `INTERRUPTIONS_MAX` interrupted starts in a row, work waits for an operator.
 *   progress-forgives-interruptions: A new checkpoint, or another step of the run that ends, starts the count again.
 *     So does an operator's retry of the parked work.
 *   only-starts-are-interrupted: Work whose function has not been called has no record, and so counts nothing.
 */
import type { Code } from '../base/errors/code.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { CRASHES_PARKED } from './crashes.ts'

/** The history keeps at least this many latest records, from which steps count theirs. */
export const INTERRUPTIONS_MAX = 6

/**
 * True if an operator has just retried an item that crashes had parked. The last of those crashes must not park it
 * again.
 */
export function isRetriedAfterCrashes(crashes: number, code: Code | null | undefined): boolean {
  return code === 'HF_LEASE_EXPIRED' && crashes >= CRASHES_PARKED - 1
}

/** Returns the error with which work is parked. Its detail has the remedy, because only that is stored. */
export function interruptedTooOftenError(subject: string): HoldfastError {
  return new HoldfastError('HF_JOB_INTERRUPTED', {
    detail:
      `${subject} was interrupted ${INTERRUPTIONS_MAX} times in a row without progress, by a shutdown or the loss ` +
      'of its lease. Give it more time with the `timeout` of `settle` or `drain`, or divide it with checkpoints ' +
      'or steps, and then retry it',
    fix: 'Its history shows what has interrupted each attempt.',
  })
}
