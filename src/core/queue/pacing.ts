/**
 * Protects a worker's leases from functions that block the event loop.
 *
 * `start-pacer.ts` spaces their starts. What follows their timers or their I/O runs without the worker in between, so
 * it watches the promises of the process while several functions wait. One of those settles before each function
 * continues, which is when `stall-guard.ts` can act.
 *
 * Rejected alternative: a heartbeat on another thread. It would need its own connection and credentials, and would
 * keep the leases of a process that never unblocks.
 */
import { afterMicrotasks } from '../base/world/node.ts'
import { watchPromises } from '../base/world/promises.ts'
import type { Platform } from '../runtime/runtime.ts'
import { captureContext } from '../telemetry/context.ts'
import type { LeaseKeeper } from './heartbeat.ts'
import type { QueueDefinition } from './kind.ts'
import { StartPacer } from './start-pacer.ts'

/** The blocks of fewer functions cannot add up. */
const WATCHED_FUNCTIONS_MIN = 2

/** The part of a `FunctionHost` that all attempts of a worker share. Its statements belong to no item's trace. */
export class Pacing {
  readonly #timers: Platform['world']['timers']
  readonly #leases: LeaseKeeper
  readonly #pacer: StartPacer
  readonly #extend: () => void
  #runningCount = 0
  #isWatchDue = false
  #hasChecked = false
  #isExtensionDue = false
  #stopWatching: (() => void) | undefined

  constructor(world: Platform['world'], leases: LeaseKeeper) {
    const inWorker = captureContext()
    this.#timers = world.timers
    this.#leases = leases
    this.#pacer = new StartPacer(
      world,
      inWorker(() => leases.renewDue()),
    )
    this.#extend = inWorker(() => {
      this.#isExtensionDue = false
      if (leases.isStalled) leases.extend()
    })
  }

  /** See `FunctionHost.admit`. */
  admit(queue: QueueDefinition): Promise<void> | undefined {
    return this.#pacer.admit(queue)
  }

  /** See `FunctionHost.onCalled`. */
  onCalled(): void {
    this.#runningCount += 1
    if (this.#needsWatch && !this.#isWatchDue) {
      // Functions that return at once are never watched, so they pay nothing for it.
      this.#isWatchDue = true
      this.#timers.nextIteration?.(() => this.#watch())
    }
  }

  onReturned(): void {
    this.#runningCount -= 1
    this.#check()
    if (this.#runningCount >= WATCHED_FUNCTIONS_MIN) return
    this.#stopWatching?.()
    this.#stopWatching = undefined
  }

  get #needsWatch(): boolean {
    return this.#runningCount >= WATCHED_FUNCTIONS_MIN && this.#stopWatching === undefined
  }

  #watch(): void {
    this.#isWatchDue = false
    if (this.#needsWatch) this.#stopWatching = watchPromises({ settled: () => this.#onSettled() })
  }

  /** Reading the clock for each promise would be slow. The first one after each timer or I/O callback is enough. */
  #onSettled(): void {
    if (this.#hasChecked) return
    this.#hasChecked = true
    afterMicrotasks(this.#forgetCheck)
    this.#check()
  }

  readonly #forgetCheck = (): void => {
    this.#hasChecked = false
  }

  #check(): void {
    if (this.#isExtensionDue || !this.#leases.isStalled) return
    // The extension settles promises too, so it must not run inside the hook.
    this.#isExtensionDue = true
    queueMicrotask(this.#extend)
  }
}
