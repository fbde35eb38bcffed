/**
 * Waiting with a bound: the two ways in which Holdfast lets time pass.
 *
 * Invariants:
 *   T1. After either function is done, no timer and no listener of it is left.
 */
import type { Abort, AbortListener } from './network.ts'
import type { Armed, Due, Timers, World } from './world.ts'

/** Resolves after `delayMs`, or rejects with the signal's reason as soon as it aborts. */
export function sleep(timers: Timers, delayMs: number, signal?: Abort): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason)
    const onAbort: AbortListener = {
      handleEvent: () => {
        cancel()
        reject(signal?.reason)
      },
    }
    const cancel = timers.after(delayMs, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    })
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}

/** The same as `timers.at`, whatever the timers can do. */
export function timerAt({ clock, timers }: Times, atMs: number, due: Due): Armed {
  if (timers.at !== undefined) return timers.at(atMs, due)
  const cancel = timers.after(Math.max(0, atMs - clock.monotonicMs()), () => due.onTime())
  return { cancel }
}

/** What tells the time and wakes. */
type Times = Pick<World, 'clock' | 'timers'>

/** Something that may have a signal, and makes it only for who asks. */
export interface Signalled {
  readonly signal: AbortSignal | undefined
}

/** Says why there was no more time: made only when the time is over, because an error costs much. */
export interface Reason {
  reason(): Error
}

/** A fresh signal that aborts with `reason()` after `delayMs`, or with its parent's reason before. */
export function withDeadline(
  timers: Timers,
  delayMs: number,
  reason: () => Error,
  parent?: Abort | Signalled,
): TimedSignal {
  const timed = new TimedSignal({ reason }, parent)
  timed.bound({ cancel: timers.after(delayMs, () => timed.onTime()) })
  return timed
}

/**
 * Aborts by time or with its parent. One listener is told without a signal; the signal is made when
 * somebody asks for it, because it costs more than the timer, and many never do. `release` must be
 * called when it is no longer needed.
 */
export class TimedSignal implements Abort, AbortListener, Due {
  readonly #reason: Reason
  readonly #parent: Abort | Signalled | undefined
  /** The parent's signal, while it is listened to. */
  #followed: Abort | undefined
  #timer: Armed | undefined
  #listener: AbortListener | undefined
  #controller: AbortController | undefined
  #late: Error | undefined
  #isReleased = false

  constructor(reason: Reason, parent: Abort | Signalled | undefined) {
    this.#reason = reason
    this.#parent = parent
  }

  /** The timer that tells it; taken back by `release`. */
  bound(timer: Armed): this {
    this.#timer = timer
    return this
  }

  get signal(): AbortSignal {
    this.#controller ??= this.#made()
    return this.#controller.signal
  }

  /** True if it was the time that aborted it, and nobody before. */
  get isLate(): boolean {
    return this.#late !== undefined
  }

  get aborted(): boolean {
    return this.isLate || this.#above()?.aborted === true
  }

  get reason(): unknown {
    return this.#late ?? this.#above()?.reason
  }

  addEventListener(_type: 'abort', listener: AbortListener): void {
    if (this.#listener !== undefined)
      return this.signal.addEventListener('abort', listener, { once: true })
    this.#listener = listener
    this.#follow()
  }

  removeEventListener(_type: 'abort', listener: AbortListener): void {
    if (this.#listener === listener) this.#listener = undefined
    else this.#controller?.signal.removeEventListener('abort', listener)
  }

  onTime(): void {
    if (this.aborted) return
    this.#late = this.#reason.reason()
    this.handleEvent()
  }

  /** Its own time is over, or its parent aborted. */
  handleEvent(): void {
    const { reason } = this
    const listener = this.#listener
    this.#listener = undefined
    this.#controller?.abort(reason)
    listener?.handleEvent()
  }

  release(): void {
    this.#timer?.cancel()
    this.#isReleased = true
    this.#followed?.removeEventListener('abort', this)
  }

  #made(): AbortController {
    const controller = new AbortController()
    this.#follow()
    if (this.isLate || this.#followed?.aborted === true) controller.abort(this.reason)
    return controller
  }

  #follow(): void {
    if (this.#isReleased || this.#followed !== undefined) return
    this.#followed = this.#above()
    this.#followed?.addEventListener('abort', this, { once: true })
  }

  /** The parent's signal, which is made for this if need be. */
  #above(): Abort | undefined {
    const parent = this.#followed ?? this.#parent
    return parent === undefined || 'aborted' in parent ? parent : parent.signal
  }
}
