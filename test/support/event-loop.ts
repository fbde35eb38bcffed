/**
 * A model of single-threaded processes that run in virtual time and pause at random.
 *
 * An overloaded service misses deadlines mostly during pauses, caused by garbage collection or CPU
 * contention. During a pause, requests and responses wait unread and timers become due. The order
 * in which the process then handles them determines which requests are late.
 *
 * Invariants:
 *   tasks-run-in-node-order: A process runs one task at a time, in Node's order: I/O, immediates, timers.
 *   io-is-polled-before-timers: A process polls for I/O once more before it runs a timer, as the timer wheel in
 *     `#world` does.
 *   event-loop-is-deterministic: The same seeds produce the same run.
 */
import { setImmediate as followed } from 'node:timers/promises'
import type { Clock, Timers } from '../../src/core/base/world/world.ts'

/** A scheduled task. `run` is cleared when the task is canceled. */
interface Task {
  readonly atMs: number
  readonly costMs: number
  run: (() => void) | undefined
}

/** The mean number of pauses per second, and their mean duration. */
export interface Pauses {
  readonly perSecond: number
  readonly ms: number
  readonly random: () => number
}

/** A virtual clock that several processes share. */
export class VirtualTime {
  nowMs = 0
  readonly clock: Clock = { monotonicMs: () => this.nowMs, wallMs: () => 1_700_000_000_000 }
  readonly #loops: EventLoop[] = []

  process(pauses: Pauses): EventLoop {
    const loop = new EventLoop(this, pauses)
    this.#loops.push(loop)
    return loop
  }

  /** Runs every task that is due before `untilMs`. */
  async runUntil(untilMs: number): Promise<void> {
    for (;;) {
      const [first] = this.#loops.toSorted((one, other) => one.nextMs() - other.nextMs())
      if (first === undefined || first.nextMs() >= untilMs) return
      this.nowMs = Math.max(this.nowMs, first.nextMs())
      if (first.step()) await followed()
    }
  }
}

/** The event loop of one process. */
export class EventLoop {
  readonly timers: Timers
  readonly #time: VirtualTime
  readonly #pauses: Pauses
  readonly #arrivals: Task[] = []
  readonly #timerTasks: Task[] = []
  #immediates: Task[] = []
  /** The remaining tasks of the current phase. */
  #phaseTasks: Task[] = []
  #nextPhase: 'arrivals' | 'immediates' | 'timers' = 'arrivals'
  #freeAtMs = 0
  #pauseAtMs = 0
  #pausedMs = 0

  constructor(time: VirtualTime, pauses: Pauses) {
    this.#time = time
    this.#pauses = pauses
    this.#pauseAtMs = this.#pauseAfter(0)
    this.timers = {
      after: (delayMs, run) => this.#after(delayMs, run),
      nextIteration: (run) => this.#immediates.push({ atMs: 0, costMs: 0, run }),
    }
  }

  /** The total duration of all pauses so far. */
  get pausedMs(): number {
    return this.#pausedMs
  }

  /** Schedules a network message that arrives in `inMs` and takes `costMs` to process. */
  scheduleArrival(inMs: number, costMs: number, run: () => void): void {
    insert(this.#arrivals, { atMs: this.#time.nowMs + inMs, costMs, run })
  }

  /** Returns the time of the next step, ignoring future pauses. */
  nextMs(): number {
    const isMidIteration =
      this.#phaseTasks.length + this.#immediates.length > 0 || this.#nextPhase !== 'arrivals'
    const dueMs = Math.min(
      this.#arrivals[0]?.atMs ?? Infinity,
      this.#timerTasks[0]?.atMs ?? Infinity,
    )
    return isMidIteration ? this.#freeAtMs : Math.max(this.#freeAtMs, dueMs)
  }

  /** Runs one task, begins the next phase, or pauses. Returns true if a task ran. */
  step(): boolean {
    const { nowMs } = this.#time
    if (nowMs >= this.#pauseAtMs) {
      const { ms, random } = this.#pauses
      const durationMs = ms * (0.5 + random())
      this.#freeAtMs = Math.max(nowMs, this.#pauseAtMs + durationMs)
      this.#pausedMs += durationMs
      this.#pauseAtMs = this.#pauseAfter(this.#freeAtMs)
      return false
    }
    const task = this.#phaseTasks.shift()
    this.#freeAtMs = nowMs + (task?.costMs ?? 0)
    if (task === undefined) this.#beginPhase(nowMs)
    task?.run?.()
    return task?.run !== undefined
  }

  #beginPhase(nowMs: number): void {
    if (this.#nextPhase === 'arrivals') {
      this.#phaseTasks = takeDue(this.#arrivals, nowMs)
      this.#nextPhase = 'immediates'
    } else if (this.#nextPhase === 'immediates') {
      this.#phaseTasks = this.#immediates
      this.#immediates = []
      this.#nextPhase = 'timers'
    } else {
      this.#phaseTasks = takeDue(this.#timerTasks, nowMs)
      this.#nextPhase = 'arrivals'
    }
  }

  #after(delayMs: number, run: () => void): () => void {
    const callback: Task = { atMs: 0, costMs: 0, run }
    const readFirst = (): void => void this.#immediates.push(callback)
    // Node's timers have a resolution of one millisecond.
    const atMs = this.#time.nowMs + Math.ceil(Math.max(0, delayMs))
    const timer: Task = { atMs, costMs: 0, run: readFirst }
    insert(this.#timerTasks, timer)
    return () => {
      timer.run = undefined
      callback.run = undefined
    }
  }

  #pauseAfter(ms: number): number {
    const { perSecond, random } = this.#pauses
    return perSecond === 0 ? Infinity : ms - (Math.log(1 - random()) * 1_000) / perSecond
  }
}

/** Inserts a task in time order, after any others with the same time. */
function insert(tasks: Task[], task: Task): void {
  tasks.splice(tasks.findLastIndex(({ atMs }) => atMs <= task.atMs) + 1, 0, task)
}

function takeDue(tasks: Task[], nowMs: number): Task[] {
  const later = tasks.findIndex(({ atMs }) => atMs > nowMs)
  return tasks.splice(0, later === -1 ? tasks.length : later)
}
