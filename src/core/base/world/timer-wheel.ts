/**
 * Timer wheel: multiplexes many timers onto a single host timer.
 *
 * The wheel has one slot for each of the next 4,096 milliseconds. Setting a timer links it into its
 * slot, and canceling unlinks it. Neither operation sorts anything or creates a host timer. The
 * host timer is set for the first occupied slot. Nearly all timers are call deadlines that are
 * canceled soon afterward, so it rarely fires.
 *
 * Invariants:
 *   timers-run-once-never-early: A timer runs once, never before its time and never after it was canceled.
 *   timers-run-in-order: Timers run in order of their millisecond, and within a millisecond in the order they were set.
 *   host-timer-is-never-late: While a timer is pending, the host timer is set for the same or an earlier millisecond.
 *   pending-timers-keep-process-alive: The host timer keeps the process alive exactly while a timer is pending.
 *   throwing-callback-stops-no-timer: A callback that throws does not prevent other timers from running.
 *
 * A timer that is more than one rotation away stays in its slot and is skipped once per rotation.
 * `at` reads the clock only if it must set the host timer.
 *
 * Source: Varghese and Lauck, "Hashed and hierarchical timing wheels" (SOSP 1987), scheme 6.
 *
 * Rejected alternatives: one Node.js timer per deadline (with its signal, it costs as much as all
 * of a call's policies combined); and a heap (either canceled deadlines accumulate, or each
 * cancellation needs a search).
 */
import { devHooks } from './dev-hooks.ts'
import type { TimerHandle, Clock, TimerCallback, Timers } from './world.ts'

/** The single underlying timer that drives the wheel. */
export interface HostTimer {
  /**
   * Calls `fire` once after `delayMs`, replacing any earlier schedule, and keeps the process alive.
   */
  set(delayMs: number, fire: () => void): void
  /** Sets whether the timer keeps the process alive. */
  keepAlive(isNeeded: boolean): void
}

/** The number of one-millisecond slots. One rotation is longer than nearly all deadlines. */
const SLOTS = 4_096

const NEVER = Number.POSITIVE_INFINITY

/** Implements `Timers` with a hashed timing wheel. */
export class TimerWheel implements Timers {
  readonly #clock: Clock
  readonly #hostTimer: HostTimer
  readonly #slots: readonly Timer[] = Array.from({ length: SLOTS }, () => new Timer(0, this))
  /** Marks the slots that may be occupied, to speed up the search. */
  readonly #used = new Uint8Array(SLOTS)
  /** All timers before this millisecond have run. */
  #nextTick = 0
  #hostTimerTick = NEVER
  #pending = 0

  constructor(clock: Clock, hostTimer: HostTimer) {
    this.#clock = clock
    this.#hostTimer = hostTimer
  }

  /** The number of timers that have neither run nor been canceled. */
  get pending(): number {
    return this.#pending
  }

  after(delayMs: number, run: () => void): () => void {
    const timer = this.at(this.#clock.monotonicMs() + Math.max(0, delayMs), { onTime: run })
    return () => timer.cancel()
  }

  at(atMs: number, due: TimerCallback): TimerHandle {
    const timer = new Timer(Math.max(this.#nextTick, Math.ceil(atMs)), this, due)
    this.#insert(timer)
    this.#pending += 1
    if (timer.tick < this.#hostTimerTick) this.#setHostTimer(timer.tick)
    else if (this.#pending === 1) this.#hostTimer.keepAlive(true)
    return timer
  }

  /** Removes a timer and releases its callback. Only the wheel and `Timer.cancel` call this. */
  remove(timer: Timer): void {
    if (timer.callback === undefined) return
    timer.unlink()
    timer.callback = undefined
    this.#pending -= 1
    if (this.#pending === 0) this.#hostTimer.keepAlive(false)
  }

  #insert(timer: Timer): void {
    const slot = timer.tick % SLOTS
    this.#used[slot] = 1
    this.#slots[slot]?.append(timer)
  }

  #setHostTimer(tick: number): void {
    this.#hostTimerTick = tick
    const delayMs = Math.max(0, tick - this.#clock.monotonicMs())
    this.#hostTimer.set(delayMs, () => this.#onHostTimer(tick))
  }

  #onHostTimer(tick: number): void {
    // At a breakpoint, the clock stops and the host timer does not.
    if (devHooks.isDebugging?.() === true && this.#clock.monotonicMs() < tick) {
      this.#hostTimerTick = NEVER
      return this.#scheduleNext()
    }
    // No timer is due before the host timer's tick (host-timer-is-never-late), so earlier slots are skipped.
    this.#nextTick = Math.max(this.#nextTick, tick)
    // The host timer can fire slightly early by this clock. Its tick is still treated as due.
    const due = this.#takeDue(Math.max(tick, Math.floor(this.#clock.monotonicMs())))
    this.#hostTimerTick = NEVER
    try {
      for (let first = due.next; first !== due; first = due.next) {
        const { callback } = first
        this.remove(first)
        callback?.onTime()
      }
    } finally {
      // Timers remain only if a callback threw. They run the next time the host timer fires.
      for (let first = due.next; first !== due; first = due.next) {
        first.unlink()
        first.tick = this.#nextTick
        this.#insert(first)
      }
      this.#scheduleNext()
    }
  }

  /** Moves the timers that are due by `nowTick` into a separate list, in order. */
  #takeDue(nowTick: number): Timer {
    const due = new Timer(0, this)
    for (; this.#nextTick <= nowTick; this.#nextTick += 1) {
      const slot = this.#slots[this.#nextTick % SLOTS] ?? due
      for (let each = slot.next; each !== slot;) {
        const { next } = each
        if (each.tick <= this.#nextTick) {
          each.unlink()
          due.append(each)
        }
        each = next
      }
    }
    return due
  }

  #scheduleNext(): void {
    if (this.#pending === 0) return
    const tick = this.#firstTick()
    if (tick < this.#hostTimerTick) this.#setHostTimer(tick)
  }

  /**
   * Returns the first tick whose slot is occupied. The timer in that slot may be due whole
   * rotations later.
   */
  #firstTick(): number {
    for (let tick = this.#nextTick; ; tick += 1) {
      const from = tick % SLOTS
      const ahead = this.#used.indexOf(1, from)
      const slot = ahead >= 0 ? ahead : this.#used.indexOf(1)
      tick += (slot - from + SLOTS) % SLOTS
      const head = this.#slots[slot]
      if (head !== undefined && head.next !== head) return tick
      // All timers in this slot were canceled.
      this.#used[slot] = 0
    }
  }
}

/** A node in a circular doubly linked list. The list's sentinel is a timer without a callback. */
class Timer implements TimerHandle {
  next: Timer = this
  #previous: Timer = this
  readonly #wheel: TimerWheel
  tick: number
  callback: TimerCallback | undefined

  constructor(tick: number, wheel: TimerWheel, callback?: TimerCallback) {
    this.tick = tick
    this.#wheel = wheel
    this.callback = callback
  }

  cancel(): void {
    this.#wheel.remove(this)
  }

  /** Appends `timer` to the list of which this is the sentinel. */
  append(timer: Timer): void {
    timer.next = this
    timer.#previous = this.#previous
    this.#previous.next = timer
    this.#previous = timer
  }

  /** Removes this timer from its list. */
  unlink(): void {
    this.#previous.next = this.next
    this.next.#previous = this.#previous
    this.next = this
    this.#previous = this
  }
}
