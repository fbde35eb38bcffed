/**
 * Processes that do one thing after the other, in virtual time, and stand still now and then.
 *
 * Intuition: what an overloaded service loses it loses to pauses, because the garbage collector works or
 * others have the processor. Meanwhile requests and answers wait unread and timers become due, and the order in
 * which the process then looks at them decides who is late.
 *
 * Invariants:
 *   V1. A process runs one thing at a time, in the order of Node: what arrived, turns, timers.
 *   V2. Before a timer runs, the process reads once more, as with the wheel of `#world`.
 *   V3. The same seeds give the same run.
 */
import { setImmediate as followed } from 'node:timers/promises'
import type { Clock, Timers } from '../../packages/holdfast/src/world/index.ts'

/** Something that a process will do. `run` is taken away where it was cancelled. */
interface Task {
  readonly atMs: number
  readonly costMs: number
  run: (() => void) | undefined
}

/** How often a process stands still in a second, and for how long, both in the mean. */
export interface Pauses {
  readonly perSecond: number
  readonly ms: number
  readonly draw: () => number
}

/** The time that some processes share. */
export class VirtualTime {
  nowMs = 0
  readonly clock: Clock = { monotonicMs: () => this.nowMs, wallMs: () => 1_700_000_000_000 }
  readonly #loops: EventLoop[] = []

  process(pauses: Pauses): EventLoop {
    const loop = new EventLoop(this, pauses)
    this.#loops.push(loop)
    return loop
  }

  /** Lets everything happen that is due before this moment. */
  async pass(untilMs: number): Promise<void> {
    for (;;) {
      const [first] = this.#loops.toSorted((one, other) => one.nextMs() - other.nextMs())
      if (first === undefined || first.nextMs() >= untilMs) return
      this.nowMs = Math.max(this.nowMs, first.nextMs())
      // oxlint-disable-next-line no-await-in-loop -- one thing after the other.
      if (first.step()) await followed()
    }
  }
}

/** One process. */
export class EventLoop {
  readonly timers: Timers
  readonly #time: VirtualTime
  readonly #pauses: Pauses
  readonly #arriving: Task[] = []
  readonly #timed: Task[] = []
  #turns: Task[] = []
  /** What is done in this phase, and which one comes next. */
  #doing: Task[] = []
  #next: 'arrivals' | 'turns' | 'timers' = 'arrivals'
  #freeAtMs = 0
  #pauseAtMs = 0
  #pausedMs = 0

  constructor(time: VirtualTime, pauses: Pauses) {
    this.#time = time
    this.#pauses = pauses
    this.#pauseAtMs = this.#pauseAfter(0)
    this.timers = {
      after: (delayMs, run) => this.#after(delayMs, run),
      nextTurn: (run) => this.#turns.push({ atMs: 0, costMs: 0, run }),
    }
  }

  /** For how long it stood still in all. */
  get pausedMs(): number {
    return this.#pausedMs
  }

  /** Something comes over the network, and takes the process so long. */
  arrives(inMs: number, costMs: number, run: () => void): void {
    insert(this.#arriving, { atMs: this.#time.nowMs + inMs, costMs, run })
  }

  /** When it can do something next, if it does not stand still. */
  nextMs(): number {
    const isWithin = this.#doing.length + this.#turns.length > 0 || this.#next !== 'arrivals'
    const dueMs = Math.min(this.#arriving[0]?.atMs ?? Infinity, this.#timed[0]?.atMs ?? Infinity)
    return isWithin ? this.#freeAtMs : Math.max(this.#freeAtMs, dueMs)
  }

  /** Does one thing, begins the next phase, or stands still. True if anything may follow from it. */
  step(): boolean {
    const { nowMs } = this.#time
    if (nowMs >= this.#pauseAtMs) {
      const { ms, draw } = this.#pauses
      const lastsMs = ms * (0.5 + draw())
      this.#freeAtMs = Math.max(nowMs, this.#pauseAtMs + lastsMs)
      this.#pausedMs += lastsMs
      this.#pauseAtMs = this.#pauseAfter(this.#freeAtMs)
      return false
    }
    const task = this.#doing.shift()
    this.#freeAtMs = nowMs + (task?.costMs ?? 0)
    if (task === undefined) this.#begin(nowMs)
    task?.run?.()
    return task?.run !== undefined
  }

  #begin(nowMs: number): void {
    if (this.#next === 'arrivals') {
      this.#doing = dueIn(this.#arriving, nowMs)
      this.#next = 'turns'
    } else if (this.#next === 'turns') {
      this.#doing = this.#turns
      this.#turns = []
      this.#next = 'timers'
    } else {
      this.#doing = dueIn(this.#timed, nowMs)
      this.#next = 'arrivals'
    }
  }

  #after(delayMs: number, run: () => void): () => void {
    const told: Task = { atMs: 0, costMs: 0, run }
    const readFirst = (): void => void this.#turns.push(told)
    // Node's timers count whole milliseconds.
    const atMs = this.#time.nowMs + Math.ceil(Math.max(0, delayMs))
    const alarm: Task = { atMs, costMs: 0, run: readFirst }
    insert(this.#timed, alarm)
    return () => {
      alarm.run = undefined
      told.run = undefined
    }
  }

  #pauseAfter(ms: number): number {
    const { perSecond, draw } = this.#pauses
    return perSecond === 0 ? Infinity : ms - (Math.log(1 - draw()) * 1_000) / perSecond
  }
}

/** In the order of time, and behind those of the same moment. */
function insert(tasks: Task[], task: Task): void {
  tasks.splice(tasks.findLastIndex(({ atMs }) => atMs <= task.atMs) + 1, 0, task)
}

function dueIn(tasks: Task[], nowMs: number): Task[] {
  const later = tasks.findIndex(({ atMs }) => atMs > nowMs)
  return tasks.splice(0, later === -1 ? tasks.length : later)
}
