/**
 * A wakeup signal that interrupts a timed wait. Multiple signals before a wait are coalesced into
 * one.
 *
 * Invariants:
 *   signal-is-never-lost: A signal is never lost. If no wait is in progress, it ends the next wait immediately.
 *   wakeup-has-one-waiter: There is at most one waiter at a time.
 */
import { assert } from '../errors/assert.ts'
import type { Timers } from '../world/world.ts'

/** A wakeup signal that stores at most one pending notification. */
export class Wakeup {
  #isSignaled = false
  #wakeWaiter: (() => void) | undefined

  /** Ends the current wait or, if there is none, the next one. */
  signal(): void {
    this.#isSignaled = true
    this.#wakeWaiter?.()
  }

  /** Waits for a signal for at most `delayMs`, and returns true if there was one. */
  async wait(timers: Timers, delayMs: number): Promise<boolean> {
    assert(this.#wakeWaiter === undefined, 'a Wakeup must have only one waiter at a time')
    if (!this.#isSignaled) {
      await new Promise<void>((resolve) => {
        const cancel = timers.after(delayMs, resolve)
        const wakeWaiter = (): void => {
          cancel()
          resolve()
        }
        this.#wakeWaiter = wakeWaiter
      })
    }
    const isSignaled = this.#isSignaled
    this.#wakeWaiter = undefined
    this.#isSignaled = false
    return isSignaled
  }
}
