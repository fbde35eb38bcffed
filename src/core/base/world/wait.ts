/**
 * Bounded waits: an abortable sleep, and a signal that aborts at a deadline.
 *
 * Invariants:
 *   waits-leave-nothing-behind: A finished sleep or a released signal leaves no timer or listener behind.
 */
import type { Abort, AbortListener } from './network.ts'
import type { TimerHandle, TimerCallback, Timers, World } from './world.ts'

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

/**
 * Sets a timer for an absolute time. Uses `timers.at` if it exists, and `timers.after` otherwise.
 */
export function timerAt(
  { clock, timers }: TimeSource,
  atMs: number,
  callback: TimerCallback,
): TimerHandle {
  if (timers.at !== undefined) return timers.at(atMs, callback)
  const cancel = timers.after(Math.max(0, atMs - clock.monotonicMs()), () => callback.onTime())
  return { cancel }
}

/** The parts of a `World` that `timerAt` needs. */
type TimeSource = Pick<World, 'clock' | 'timers'>

/** An object that creates its signal lazily, on first access. */
export interface LazySignal {
  readonly signal: AbortSignal | undefined
}

/**
 * Creates the timeout error. It is called only on timeout, because errors are expensive to
 * construct.
 */
export interface TimeoutReason {
  reason(): Error
}

/**
 * Creates a signal that aborts with `reason()` after `delayMs`, or with the parent's reason if the
 * parent aborts first.
 */
export function withDeadline(
  timers: Timers,
  delayMs: number,
  reason: () => Error,
  parent?: Abort | LazySignal,
): TimedSignal {
  const timed = new TimedSignal({ reason }, parent)
  timed.attachTimer({ cancel: timers.after(delayMs, () => timed.onTime()) })
  return timed
}

/**
 * A lightweight abort signal that aborts on timeout or together with its parent.
 *
 * The first listener is notified directly. A real `AbortSignal` is created only on demand, because
 * it costs more than the timer and is often not needed. Call `release` when the signal is no longer
 * in use.
 */
export class TimedSignal implements Abort, AbortListener, TimerCallback {
  readonly #reason: TimeoutReason
  readonly #parent: Abort | LazySignal | undefined
  /** The parent's signal, once this object has subscribed to it. */
  #subscribedParent: Abort | undefined
  #timer: TimerHandle | undefined
  #listener: AbortListener | undefined
  #controller: AbortController | undefined
  #timeoutError: Error | undefined
  #isReleased = false

  constructor(reason: TimeoutReason, parent: Abort | LazySignal | undefined) {
    this.#reason = reason
    this.#parent = parent
  }

  /** Attaches the timer that triggers the timeout. `release` cancels it. */
  attachTimer(timer: TimerHandle): this {
    this.#timer = timer
    return this
  }

  get signal(): AbortSignal {
    this.#controller ??= this.#createController()
    return this.#controller.signal
  }

  /** True if the timeout aborted this signal before the parent did. */
  get isTimedOut(): boolean {
    return this.#timeoutError !== undefined
  }

  get aborted(): boolean {
    return this.isTimedOut || this.#parentSignal()?.aborted === true
  }

  get reason(): unknown {
    return this.#timeoutError ?? this.#parentSignal()?.reason
  }

  addEventListener(_type: 'abort', listener: AbortListener): void {
    if (this.#listener !== undefined)
      return this.signal.addEventListener('abort', listener, { once: true })
    this.#listener = listener
    this.#subscribeToParent()
  }

  removeEventListener(_type: 'abort', listener: AbortListener): void {
    if (this.#listener === listener) this.#listener = undefined
    else this.#controller?.signal.removeEventListener('abort', listener)
  }

  onTime(): void {
    if (this.aborted) return
    this.#timeoutError = this.#reason.reason()
    this.handleEvent()
  }

  /** Notifies listeners after a timeout or after the parent has aborted. */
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
    this.#subscribedParent?.removeEventListener('abort', this)
  }

  #createController(): AbortController {
    const controller = new AbortController()
    this.#subscribeToParent()
    if (this.isTimedOut || this.#subscribedParent?.aborted === true) controller.abort(this.reason)
    return controller
  }

  #subscribeToParent(): void {
    if (this.#isReleased || this.#subscribedParent !== undefined) return
    this.#subscribedParent = this.#parentSignal()
    this.#subscribedParent?.addEventListener('abort', this, { once: true })
  }

  /** Returns the parent's signal, which may cause the parent to create it. */
  #parentSignal(): Abort | undefined {
    const parent = this.#subscribedParent ?? this.#parent
    return parent === undefined || 'aborted' in parent ? parent : parent.signal
  }
}
