/**
 * Keeps the functions that a worker starts together from blocking the event loop together.
 *
 * The items of a claim, and the parallel steps of a run, arrive in one turn of the event loop. If each of their
 * functions computes for a while, no renewal and no completion is sent until the last one has returned.
 *
 * Invariants:
 *   starts-share-a-slice: No function starts once the starts in a turn of the event loop have taken `SLICE_MS`.
 *   leases-are-renewed-between-slices: The next slice begins after the leases have been renewed, and after a pause in
 *     which the functions that have returned can commit.
 *   queues-take-turns: A queue whose functions block delays the next start of another by only one of them.
 *   quick-starts-stay-together: Within a slice, only microtasks separate two starts, so quick functions still share
 *     their completion. In a world whose functions take no time, nothing waits.
 *
 * Rejected alternative: one start per turn. The first completion would then be sent alone, in a claim of its own.
 */
import { sleep } from '../base/world/wait.ts'
import type { Platform } from '../runtime/runtime.ts'

const SLICE_MS = 200

/** A function gets this many microtasks before the next one starts, so that what follows an `await` counts too. */
const MICROTASKS_PER_START = 8

const RESOLVED = Promise.resolve()

/** The pause after a slice, as a share of its length. A transaction needs several round trips. */
const PAUSE = { ratio: 0.1, msMax: 250 }

/** Decides when the functions of one worker start. */
export class StartPacer {
  readonly #world: Platform['world']
  readonly #renewLeases: () => Promise<void>
  /** The starts that wait, by their queues. */
  readonly #waiting = new Map<object, (() => void)[]>()
  #isAdmitting = false
  /** The monotonic time of the first start in this turn of the event loop. */
  #slice: { readonly startedMs: number } | undefined

  /** `renewLeases` must not reject. */
  constructor(world: Platform['world'], renewLeases: () => Promise<void>) {
    this.#world = world
    this.#renewLeases = renewLeases
  }

  /** Returns a promise that resolves when the next function may start, unless it need not wait. */
  admit(queue: object): Promise<void> | undefined {
    const { nextIteration } = this.#world.timers
    if (nextIteration === undefined) return undefined
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#waiting.getOrInsertComputed(queue, () => []).push(resolve)
    if (!this.#isAdmitting) void this.#admitAll(nextIteration)
    return promise
  }

  async #admitAll(nextIteration: (run: () => void) => void): Promise<void> {
    const { clock, timers } = this.#world
    this.#isAdmitting = true
    // A round also reaches the queues that are added during it.
    while (this.#waiting.size > 0)
      for (const [queue, starts] of this.#waiting) {
        const usedMs = clock.monotonicMs() - (this.#slice?.startedMs ?? Infinity)
        if (usedMs >= SLICE_MS) {
          await this.#renewLeases()
          await sleep(timers, Math.min(usedMs * PAUSE.ratio, PAUSE.msMax))
          this.#slice = undefined
        }
        this.#slice ??= this.#beginSlice(nextIteration)
        starts.shift()?.()
        if (starts.length === 0) this.#waiting.delete(queue)
        for (let count = 0; count < MICROTASKS_PER_START; count += 1) await RESOLVED
      }
    this.#isAdmitting = false
  }

  #beginSlice(nextIteration: (run: () => void) => void): { readonly startedMs: number } {
    const slice = { startedMs: this.#world.clock.monotonicMs() }
    nextIteration(() => {
      if (this.#slice === slice) this.#slice = undefined
    })
    return slice
  }
}
