/**
 * Makes a burst of a client's calls wait in front of its pool.
 *
 * In the pool's own queue, they would delay a worker's claims and completions. `ConnectionShare` does not fit either:
 * its fixed timeout would reject the end of a large burst.
 *
 * Invariants:
 *   queued-calls-are-bounded: At most `concurrency` calls run, and at most `WAITING_MAX` wait. They start in order.
 *   stall-rejects-waiting-calls: Calls wait as long as others succeed. After `STALL_MS` without a success, the next
 *     failure rejects them all.
 */
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import type { World } from '../base/world/world.ts'

const WAITING_MAX = 100_000
const STALL_MS = 30_000

/** A queue of calls, each of which has its own timeout. */
export class CallQueue {
  readonly #clock: World['clock']
  /** The waiters are in two stacks, because removing the first element of a long array takes linear time. */
  readonly #arrived: PromiseWithResolvers<void>[] = []
  #next: PromiseWithResolvers<void>[] = []
  #freePlaces: number
  /** The monotonic time of the last success, or at which calls began to wait. */
  #progressMs = 0

  constructor(concurrency: number, clock: World['clock']) {
    this.#freePlaces = concurrency
    this.#clock = clock
  }

  /**
   * Runs `call` in its turn.
   * @throws HF_OVERLOADED (queued-calls-are-bounded), HF_DB_UNREACHABLE or HF_DB_LOCK_TIMEOUT
   * (stall-rejects-waiting-calls) (effect none)
   */
  async run<T>(call: () => Promise<T>): Promise<T> {
    if (this.#freePlaces > 0) this.#freePlaces -= 1
    else await this.#wait()
    try {
      const result = await call()
      this.#progressMs = this.#clock.monotonicMs()
      return result
    } catch (error) {
      if (this.#clock.monotonicMs() - this.#progressMs >= STALL_MS) this.#rejectAll(error)
      throw error
    } finally {
      this.#admitNext()
    }
  }

  #wait(): Promise<void> {
    const waiting = this.#arrived.length + this.#next.length
    if (waiting >= WAITING_MAX)
      throw new HoldfastError('HF_OVERLOADED', {
        detail: `${WAITING_MAX} calls of this client already wait for a connection`,
        fix: 'Use `jobs.enqueueMany`, or await the calls in parts.',
      })
    if (waiting === 0) this.#progressMs = this.#clock.monotonicMs()
    const waiter = Promise.withResolvers<void>()
    this.#arrived.push(waiter)
    return waiter.promise
  }

  #admitNext(): void {
    if (this.#next.length === 0) this.#next = this.#arrived.splice(0).toReversed()
    const waiter = this.#next.pop()
    if (waiter === undefined) this.#freePlaces += 1
    else waiter.resolve()
  }

  #rejectAll(cause: unknown): void {
    const detail = `the call was not sent, because no earlier one has succeeded for ${STALL_MS} ms`
    const code = isHoldfastError(cause, 'HF_DB_LOCK_TIMEOUT') ? cause.code : 'HF_DB_UNREACHABLE'
    const error = new HoldfastError(code, { detail, cause })
    for (const waiter of [...this.#next.splice(0), ...this.#arrived.splice(0)]) waiter.reject(error)
  }
}
