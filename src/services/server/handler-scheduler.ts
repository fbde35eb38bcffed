/**
 * The handler scheduler limits how many handlers start in one event loop tick before the process
 * returns to network I/O.
 *
 * One socket chunk can contain 60 requests. Node.js would run all their handlers before it reads
 * another byte, runs a timer or sends the first response, and at 10 ms each they would all be late.
 * The scheduler therefore starts only as many handlers as fit into a few milliseconds, based on
 * their recent duration. The others wait for a later tick in an explicit queue, so the load monitor
 * can measure the backlog and reject requests in time.
 *
 * Invariants:
 *   slices-bound-handler-starts: Each slice starts at least one handler, and no more than recently fit into `SLICE_MS`.
 *   handlers-start-in-arrival-order: Handlers start in order of arrival. A dropped request uses no slot.
 *   scheduler-yields-between-slices: Between two slices, the scheduler yields to the event loop so that responses are
 *     sent and requests are received. It keeps yielding while requests arrive, for at most `SLICE_MS`.
 *   idle-scheduler-schedules-nothing: Nothing is scheduled while there is no work. In a world whose handlers take no
 *     time, handlers never wait.
 *
 * Rejected alternatives: checking the clock before each handler (all requests in a chunk pass that
 * check before the first one runs), and running handlers in a worker thread (they could not share
 * state).
 */
import type { World } from '../../core/base/world/world.ts'

/**
 * The target duration of the handlers in one tick, in milliseconds. New requests wait for this
 * long.
 */
export const SLICE_MS = 5

/** If a tick takes less than this many milliseconds, no request arrived during it. */
const IDLE_TICK_MS = 0.05

/**
 * The weights of a sample in the moving average of the handler duration. A tick also includes other
 * work, such as rejections, responses and garbage collection, so shorter samples are more reliable.
 */
const WEIGHT_UP = 0.1
const WEIGHT_DOWN = 0.5

/** Decides when each handler starts. */
export class HandlerScheduler {
  readonly #world: Pick<World, 'clock' | 'timers'>
  /** The waiting requests, in order of arrival. The limit on in-flight requests bounds its size. */
  readonly #waiting = new Map<object, () => void>()
  /** When the first handler of the current slice started, or `undefined` between slices. */
  #sliceStartedMs: number | undefined
  /**
   * The number of handlers started in the current slice. It is reset when no request is waiting for
   * the next slice.
   */
  #startedInSlice = 0
  /**
   * The moving average of the time that one handler takes, in milliseconds. It is 0 until the first
   * sample.
   */
  #handlerMs = 0

  constructor(world: Pick<World, 'clock' | 'timers'>) {
    this.#world = world
  }

  /** The estimated time to run all waiting handlers, in milliseconds. */
  get backlogMs(): number {
    return this.#waiting.size * this.#handlerMs
  }

  /**
   * Returns `undefined` if the handler can start now, and otherwise a promise that resolves when it
   * can.
   */
  acquire(request: object): Promise<void> | undefined {
    const { nextIteration } = this.#world.timers
    if (nextIteration === undefined) return undefined
    if (this.#waiting.size === 0 && this.#hasCapacity()) {
      this.#startHandler(nextIteration)
      return undefined
    }
    return new Promise((resolve) => this.#waiting.set(request, resolve))
  }

  /** Removes a request from the queue and resolves its promise, without using a slot. */
  drop(request: object): void {
    const resolve = this.#waiting.get(request)
    this.#waiting.delete(request)
    resolve?.()
  }

  #hasCapacity(): boolean {
    if (this.#startedInSlice === 0) return true
    // No handler starts between slices, even if all waiting requests were dropped.
    return (
      this.#sliceStartedMs !== undefined && (this.#startedInSlice + 1) * this.#handlerMs <= SLICE_MS
    )
  }

  #startHandler(nextIteration: (run: () => void) => void): void {
    this.#startedInSlice += 1
    if (this.#sliceStartedMs !== undefined) return
    this.#sliceStartedMs = this.#world.clock.monotonicMs()
    nextIteration(() => {
      this.#endSlice()
      if (this.#waiting.size > 0)
        this.#yieldToIo(nextIteration, this.#world.clock.monotonicMs() + SLICE_MS)
      else this.#startedInSlice = 0
    })
  }

  /**
   * Yields for one tick so that this slice's responses are sent, and keeps yielding while requests
   * arrive. The event loop accepts only a few connections per tick, and a request cannot be
   * rejected in time until it is accepted.
   */
  #yieldToIo(nextIteration: (run: () => void) => void, untilMs: number): void {
    const { clock } = this.#world
    const sinceMs = clock.monotonicMs()
    nextIteration(() => {
      const nowMs = clock.monotonicMs()
      if (nowMs - sinceMs < IDLE_TICK_MS || nowMs >= untilMs) this.#startSlice(nextIteration)
      else this.#yieldToIo(nextIteration, untilMs)
    })
  }

  #endSlice(): void {
    const durationMs = this.#world.clock.monotonicMs() - (this.#sliceStartedMs ?? 0)
    const sampleMs = durationMs / this.#startedInSlice
    this.#handlerMs +=
      (sampleMs < this.#handlerMs ? WEIGHT_DOWN : WEIGHT_UP) * (sampleMs - this.#handlerMs)
    this.#sliceStartedMs = undefined
  }

  /** Starts a new slice with the requests that have waited longest. */
  #startSlice(nextIteration: (run: () => void) => void): void {
    this.#startedInSlice = 0
    for (const [request, resolve] of this.#waiting) {
      if (!this.#hasCapacity()) return
      this.#startHandler(nextIteration)
      this.#waiting.delete(request)
      resolve()
    }
  }
}
