/**
 * Tracks a service's in-flight requests for graceful shutdown.
 *
 * Invariants:
 *   no-request-starts-after-drain: No request starts after `drain` is called.
 *   drain-ends-by-longest-deadline: `drain` resolves when all in-flight requests have ended, or at the latest when the
 *     longest accepted deadline has passed. After that, no caller is waiting for a response.
 */
import { Deadline } from '../../core/base/time/deadline.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { World } from '../../core/base/world/world.ts'

/** Counts in-flight requests, and rejects new ones once draining has started. */
export class DrainState {
  readonly #world: World
  #isAccepting = true
  #inFlight = 0
  #latestDeadline: Deadline
  #onIdle: (() => void) | undefined

  constructor(world: World) {
    this.#world = world
    this.#latestDeadline = Deadline.in(world.clock, 0)
  }

  /** The number of in-flight requests. */
  get inFlight(): number {
    return this.#inFlight
  }

  /**
   * Registers a request. Call `leave` exactly once when it ends.
   *
   * @throws HF_DRAINING (effect none) after `drain` was called.
   */
  enter(): void {
    if (!this.#isAccepting) {
      throw new HoldfastError('HF_DRAINING', {
        detail: `the service is shutting down and is waiting for ${this.#inFlight} requests to finish`,
        retryAfterMs: 1_000,
        retryHint: 'elsewhere',
      })
    }
    this.#inFlight += 1
  }

  /** Counts work that an in-flight request leaves behind as another request. */
  waitFor(work: Promise<unknown>): void {
    const leave = (): void => this.leave()
    this.#inFlight += 1
    work.then(leave, leave)
  }

  /** Records that a request has ended. */
  leave(): void {
    this.#inFlight -= 1
    if (this.#inFlight === 0) this.#onIdle?.()
  }

  /** Records the deadline of an in-flight request, so that `drain` waits long enough. */
  recordDeadline(deadline: Deadline): void {
    if (deadline.atMs > this.#latestDeadline.atMs) this.#latestDeadline = deadline
  }

  /**
   * Stops accepting requests, and waits until all in-flight requests have ended or passed their
   * deadlines.
   */
  async drain(): Promise<void> {
    this.#isAccepting = false
    if (this.#inFlight === 0) return
    await new Promise<void>((resolve) => {
      const cancel = this.#world.timers.after(this.#latestDeadline.remainingMs(), resolve)
      const onIdle = (): void => {
        cancel()
        resolve()
      }
      this.#onIdle = onIdle
    })
  }
}
