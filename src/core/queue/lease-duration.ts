/**
 * The length of a worker's leases. Each lease stores its own end, so workers with different lengths can share a queue.
 */
import type { Runtime } from '../runtime/runtime.ts'

/** How long a lease lasts after its last renewal, unless the worker has the option `lease`. */
export const LEASE_MS_DEFAULT = 15_000

/** A worker stops relying on a lease this long before it ends. */
const MARGIN_MS = 500

type Worker = Pick<Runtime, 'settings'>

/** Returns how long the leases of a worker last after their last renewal. */
export function leaseMsOf({ settings }: Worker): number {
  return settings?.leaseMs ?? LEASE_MS_DEFAULT
}

/** Returns the time without a confirmed renewal after which a lease is about to expire. */
export function unconfirmedMsMax(context: Worker): number {
  return leaseMsOf(context) - MARGIN_MS
}

const ADVICE =
  'If code blocks the event loop for that long, raise the option `lease` of `startWorker` or `serve`'

/** Explains an expired lease whose cause is not known, as in the history. */
export const LEASE_EXPIRED: string =
  'Its worker has ended, has lost its connection to the database, or has not responded for a whole lease. ' +
  ADVICE

/** Explains a lease that has expired while the polls of the worker that finds it were failing. */
export const EXPIRED_AFTER_OUTAGE =
  'Its lease has expired after the database was unavailable, and its worker has not renewed it since'

/** Explains a lease that was ended early (`ended-workers.ts`). */
export const PROCESS_ENDED = 'The process of its worker has ended'

/** Explains a lost lease in the log of the worker that had it. `isUnconfirmed` is true if its renewals have failed. */
export function describeLostLease(context: Worker, isUnconfirmed: boolean): string {
  const ends = `ends after ${leaseMsOf(context)} ms without a renewal`
  const cause = isUnconfirmed
    ? `It ${ends}. Its renewals have failed, because the database was unavailable to this worker`
    : `That is expected if its tenant was erased. Otherwise, a lease ${ends}. ${ADVICE}`
  return `The attempt no longer holds its lease. ${cause}`
}
