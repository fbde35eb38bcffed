/**
 * Collects the events of a delivery that an override has stopped after a command without an idempotency key.
 *
 * The sender repeats a delivery that times out, and with it those commands. The response must
 * therefore reach it in time, even if the handler of another event hangs.
 */
import type { HoldfastError } from '../../base/errors/index.ts'
import type { Deadline } from '../../base/time/index.ts'
import type { Timers } from '../../base/world/index.ts'
import { toUnsafeRetryError } from '../envelope/unsafe-retry.ts'

/** The time that is left for the response to reach the sender. */
const RESPONSE_MS = 500

/** The stopped events of one delivery. */
export class UnsafeEvents {
  readonly #ids: string[] = []
  #error: HoldfastError | undefined
  #onFirst: (() => void) | undefined

  add(error: HoldfastError, ids: readonly string[]): void {
    if (this.#error === undefined) this.#onFirst?.()
    this.#error ??= error
    this.#ids.push(...ids)
  }

  /** Waits for the delivery's handlers. If an event was stopped, rejects shortly before the deadline at the latest. */
  async waitFor(handlers: Promise<void>, timers: Timers, deadline: Deadline): Promise<void> {
    const late = Promise.withResolvers<never>()
    let cancel: (() => void) | undefined
    this.#onFirst = () => {
      cancel = timers.after(Math.max(0, deadline.remainingMs() - RESPONSE_MS), late.reject)
    }
    try {
      await Promise.race([handlers, late.promise])
    } catch (error) {
      throw this.#error === undefined ? error : toUnsafeRetryError(this.#error, [...this.#ids])
    } finally {
      cancel?.()
    }
  }
}
