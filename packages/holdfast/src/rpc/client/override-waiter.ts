/**
 * Lets a job or a leader wait at a call that an override has rejected (H2 in `held-calls.ts`),
 * without using up its timeout.
 */
import type { Timers } from '../../base/world/index.ts'

const POLL_MS = 1_000

/** The waits of one run. */
export class OverrideWaiter {
  readonly #timers: Timers
  readonly #canContinue: () => boolean
  #waiting: Promise<boolean> | undefined
  #waitedMs = 0

  constructor(timers: Timers, canContinue: () => boolean) {
    this.#timers = timers
    this.#canContinue = canContinue
  }

  /** The total time of the waits that have begun. */
  get waitedMs(): number {
    return this.#waitedMs
  }

  /** Resolves with false if the run has to stop. Concurrent calls share one wait, so that its time counts once. */
  wait(): Promise<boolean> {
    if (!this.#canContinue()) return Promise.resolve(false)
    return (this.#waiting ??= new Promise((resolve) => {
      this.#waitedMs += POLL_MS
      this.#timers.after(POLL_MS, () => {
        this.#waiting = undefined
        resolve(this.#canContinue())
      })
    }))
  }

  /** Calls `onTimeout` after `timeoutMs` outside of waits. Returns a function that cancels it. */
  timeOutAfter(timeoutMs: number, onTimeout: () => void): () => void {
    const schedule = (ms: number): (() => void) => {
      const beforeMs = this.#waitedMs
      return this.#timers.after(ms, () => {
        if (this.#waitedMs > beforeMs) cancel = schedule(this.#waitedMs - beforeMs)
        else onTimeout()
      })
    }
    let cancel = schedule(timeoutMs)
    return () => cancel()
  }
}
