/**
 * A first-in, first-out semaphore with a bounded wait queue and a timeout.
 *
 * Invariants:
 *   semaphore-is-bounded: At most `slotsMax` slots are held at any time, and at most `waitersMax` callers wait.
 *   semaphore-grants-in-order: Slots are granted in the order of the requests, except for urgent ones. A caller that
 *     timed out never gets a slot.
 */
import type { PoolUsage } from '../connection.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { Timers } from '../../base/world/world.ts'

interface Waiter {
  readonly admit: () => void
  readonly reject: (error: Error) => void
}

/** The limits of a semaphore. `name` identifies the guarded resource in error messages. */
export interface SemaphoreOptions {
  readonly name: string
  readonly slotsMax: number
  readonly waitersMax: number
  readonly timers: Timers
}

/** Limits how many database connections are in use at once. */
export class Semaphore {
  readonly #options: SemaphoreOptions
  #waiters = new Set<Waiter>()
  #free: number
  #isClosed = false

  constructor(options: SemaphoreOptions) {
    this.#options = options
    this.#free = options.slotsMax
  }

  /** True if a slot is free and no caller is waiting. */
  get hasFreeSlot(): boolean {
    return this.#free > 0 && this.#waiters.size === 0
  }

  /** Returns the slots in use and the callers that wait for one. */
  usage(): PoolUsage {
    const max = this.#options.slotsMax
    return { used: max - this.#free, max, waiting: this.#waiters.size }
  }

  /**
   * Acquires a slot. An urgent caller goes ahead of those that wait.
   *
   * @throws HF_DB_UNREACHABLE after `waitMsMax`, if the wait queue is full, or if the semaphore is
   *   closed.
   */
  async acquire(waitMsMax: number, isUrgent = false): Promise<void> {
    const { waitersMax } = this.#options
    if (this.#isClosed) throw this.#unreachableError('the pool is closed')
    if (this.#free > 0) {
      this.#free -= 1
      return
    }
    if (this.#waiters.size >= waitersMax) {
      throw this.#unreachableError(
        `${waitersMax} callers are already waiting for a connection, which is the limit`,
      )
    }
    await this.#wait(waitMsMax, isUrgent)
  }

  /** Releases a slot, and grants it to the caller that has waited longest. */
  release(): void {
    const [first] = this.#waiters
    if (first === undefined) this.#free += 1
    else first.admit()
  }

  /** Rejects all waiting callers and all future callers. */
  close(): void {
    this.#isClosed = true
    for (const waiter of this.#waiters) waiter.reject(this.#unreachableError('the pool is closed'))
  }

  #wait(waitMsMax: number, isUrgent: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const dequeue = (): void => {
        cancel()
        this.#waiters.delete(waiter)
      }
      const waiter: Waiter = {
        admit: () => {
          dequeue()
          resolve()
        },
        reject: (error) => {
          dequeue()
          reject(error)
        },
      }
      const { slotsMax, timers } = this.#options
      const reason = `none of its ${slotsMax} connections became free within ${Math.ceil(waitMsMax)} ms`
      const cancel = timers.after(waitMsMax, () => waiter.reject(this.#unreachableError(reason)))
      if (isUrgent) this.#waiters = new Set([waiter, ...this.#waiters])
      else this.#waiters.add(waiter)
    })
  }

  #unreachableError(reason: string): HoldfastError {
    return new HoldfastError('HF_DB_UNREACHABLE', {
      detail: `${this.#options.name}: ${reason}`,
      fix: 'Make the transactions shorter. In a worker, you can also raise HOLDFAST_DB_POOL_SIZE.',
    })
  }
}
