/**
 * Lets a request wait for its idempotency key without a connection (ADR 0017).
 *
 * Requests with one key take turns in the instance's memory. The one whose turn it is tries the key's
 * lock in PostgreSQL, and polls while another instance holds it. Only that lock and the inbox decide
 * which request takes effect.
 *
 * Invariants:
 *   one-connection-per-key: The transactions of one key use at most one connection of an instance at a time.
 *   key-wait-is-bounded: A request waits for its key no longer than for any other lock.
 */
import { Wakeup } from '../base/async/wakeup.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { Deadline } from '../base/time/deadline.ts'
import { sleep } from '../base/world/wait.ts'
import type { World } from '../base/world/world.ts'
import { type Claim, rowIdOf } from './inbox.ts'

/** The fraction of the timeout that one lock wait may use. The rest leaves time to report it. */
const LOCK_TIMEOUT_RATIO = 0.8
const LOCK_MS_MAX = 5_000

/** This is also how long a duplicate lets the original store a business error. */
const POLL_MS = 50

/** Returns how long a handler's transaction may wait for one lock. */
export function lockTimeoutFor(timeoutMs: number): number {
  return Math.min(LOCK_MS_MAX, timeoutMs * LOCK_TIMEOUT_RATIO)
}

/** The limit and the observer of a wait. */
export interface KeyWait {
  /** Covers the wait and the transaction. */
  readonly timeoutMs: number
  /** Called whenever the request has to wait for its key. */
  readonly onKeyWait?: (() => void) | undefined
}

/** The requests of each instance by key. The first has the turn. Load shedding bounds their number. */
const queuesByInstance = new WeakMap<object, Map<string, Wakeup[]>>()

/**
 * Calls `transact` with the remaining time, and again while it throws `inProgressError`.
 *
 * @throws HF_IDEMPOTENCY_KEY_IN_PROGRESS if the key does not become free in time (key-wait-is-bounded).
 */
export async function whenKeyIsFree<T>(
  { world }: { readonly world: Pick<World, 'clock' | 'timers'> },
  claim: Claim,
  { timeoutMs, onKeyWait }: KeyWait,
  transact: (timeoutMs: number) => Promise<T>,
): Promise<T> {
  const deadline = Deadline.in(world.clock, timeoutMs)
  const waitMsMax = lockTimeoutFor(timeoutMs)
  const queues = queuesByInstance.getOrInsertComputed(world, () => new Map<string, Wakeup[]>())
  const key = rowIdOf(claim)
  const queue = queues.getOrInsert(key, [])
  const turn = new Wakeup()
  try {
    if (queue.push(turn) > 1) {
      onKeyWait?.()
      if (!(await turn.wait(world.timers, waitMsMax))) throw inProgressError(claim.id)
    }
    for (;;) {
      try {
        return await transact(deadline.remainingMs())
      } catch (error) {
        const hasTime = timeoutMs - deadline.remainingMs() + POLL_MS < waitMsMax
        if (!hasTime || !isHoldfastError(error, 'HF_IDEMPOTENCY_KEY_IN_PROGRESS')) throw error
      }
      onKeyWait?.()
      await sleep(world.timers, POLL_MS)
    }
  } finally {
    queue.splice(queue.indexOf(turn), 1)
    queue[0]?.signal()
    if (queue.length === 0) queues.delete(key)
  }
}

/** Creates the error for a key or an event ID that another transaction holds. */
export function inProgressError(id: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_IDEMPOTENCY_KEY_IN_PROGRESS', {
    detail: `another request with the key '${id}' has not finished yet`,
    retryAfterMs: 1_000,
    cause,
  })
}
