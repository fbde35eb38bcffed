/**
 * The discrete-event scheduler, which runs events one at a time in virtual time.
 *
 * The clock jumps directly to the next event. After each event, the scheduler waits for one
 * iteration of the real event loop. By then, every promise that could settle has settled, and all
 * further work is in the queue.
 *
 * Invariants:
 *   simulated-time-is-monotonic: Time never moves backward, and an event never runs early.
 *   crash-drops-pending-events: The events of a crashed process are dropped, so none of its continuations ever run.
 *   seed-breaks-ties: Events are ordered by time, then by a tie-breaker derived from the seed and the event's label,
 *     and then in the order in which they were scheduled (as Node.js orders timers that are due at the same time).
 *   busy-cpu-queues-events: Events for a process whose CPU is busy wait in a FIFO run queue until the CPU is free.
 *   pause-preserves-event-order: Events deferred by a process pause run when the pause ends, in the order in which they
 *     were due.
 *   events-per-instant-are-bounded: At most `EVENTS_PER_INSTANT_MAX` events run at one instant. Otherwise, code that
 *     polls with `setImmediate` for something that takes time would loop forever.
 */
import { HoldfastError } from 'holdfast/internal'
import { type ExecutionContext, runAs } from './current-process.ts'
import { randomFor } from './prng.ts'
import { NOT_QUEUED, type QueueEntry, EventQueue } from './event-queue.ts'
import { progress, flushMicrotasks } from './real-timers.ts'
import type { StepInfo, Trace } from './trace.ts'

/** A wait of at most this length is simulated in full. A longer one is skipped. */
export const LONG_WAIT_US = 60_000_000

/**
 * A scheduled event. If `run` returns a promise, time stands still until it settles, so `run` must
 * never return a promise from user code, which may itself be waiting for simulated time.
 */
export interface ScheduledEvent {
  readonly afterUs: number
  /**
   * The process that the event runs in, or `undefined` for the simulator itself, which never
   * crashes.
   */
  readonly actor?: ExecutionContext | undefined
  /**
   * The event's name in the trace. It also seeds the tie-breaker, so it must be the same in every
   * run of a seed.
   */
  readonly label: string
  readonly run: () => void | Promise<void>
  /** True if the event ends the work that occupies the CPU, so that it bypasses the run queue. */
  readonly endsWork?: boolean
  /**
   * Set if the event may run late when idle time is skipped: a `poll` is background work of the
   * framework or the simulator, and an `interval` is a tick of `setInterval`.
   */
  readonly recurs?: 'poll' | 'interval' | undefined
  /** For a timer, the trace of the operation that has set it. */
  readonly traceId?: string | undefined
}

/** An event that has not run yet. */
export interface PendingEvent {
  readonly atUs: number
  readonly event: ScheduledEvent
}

/**
 * Tie-breakers that precede all others at an instant: events deferred by a pause, then the end of
 * CPU work, then the head of a run queue.
 */
const TIE_BREAKER = { deferred: -3, endsWork: -2, head: -1 }

/**
 * The maximum number of events at one instant (events-per-instant-are-bounded). No correct program needs this many, and
 * they take about a second of real time.
 */
const EVENTS_PER_INSTANT_MAX = 50_000

interface Entry extends QueueEntry {
  /** `atUs`, `tieBreaker` and `sequence` may change only while the entry is not queued. */
  atUs: number
  tieBreaker: number
  sequence: number
  readonly event: ScheduledEvent
  isCancelled: boolean
}

/** The event queue, the virtual clock and the loop that advances them. */
export class Scheduler {
  readonly #queue = new EventQueue<Entry>()
  /**
   * The events waiting for each process's CPU. Only the head of a run queue is in the event queue.
   */
  readonly #runQueues = new WeakMap<ExecutionContext, Entry[]>()
  readonly #seed: number
  readonly #trace: Trace
  #nowUs = 0
  #skippedUs = 0
  #sequence = 0
  #eventCount = 0
  /** The event count at the start of the current instant. */
  #eventCountAtInstantStart = 0

  constructor(seed: number, trace: Trace) {
    this.#seed = seed
    this.#trace = trace
  }

  /** The virtual time since the run started, in microseconds. */
  get nowUs(): number {
    return this.#nowUs
  }

  /** The part of `nowUs` that was skipped. */
  get skippedUs(): number {
    return this.#skippedUs
  }

  /** The number of events that have run. */
  get eventCount(): number {
    return this.#eventCount
  }

  /** Schedules an event. Returns an idempotent function that cancels it. */
  at(event: ScheduledEvent): () => void {
    const atUs = this.#nowUs + Math.max(0, Math.ceil(event.afterUs))
    const tieBreaker =
      event.endsWork === true ? TIE_BREAKER.endsWork : randomFor(this.#seed, event.label, atUs)
    const sequence = this.#sequence++
    const entry: Entry = {
      atUs,
      tieBreaker,
      sequence,
      heapIndex: NOT_QUEUED,
      event,
      isCancelled: false,
    }
    this.#queue.push(entry)
    return () => this.#cancel(entry)
  }

  /**
   * Runs an event within the current one if its process is free, and otherwise as soon as it is.
   */
  runWhenFree(event: Omit<ScheduledEvent, 'afterUs'> & { readonly actor: ExecutionContext }): void {
    const { actor } = event
    const freeAtUs = Math.max(actor.pausedUntilUs, actor.busyUntilUs)
    const isFree = !actor.isDead && freeAtUs <= this.#nowUs && !this.#runQueues.has(actor)
    if (isFree) void this.#dispatch({ ...event, afterUs: 0 })
    else this.at({ ...event, afterUs: 0 })
  }

  #cancel(entry: Entry): void {
    const { actor } = entry.event
    entry.isCancelled = true
    // The head of a run queue stays queued, because the next entry advances only when the head is
    // popped.
    if (actor !== undefined && this.#runQueues.get(actor)?.[0] === entry) return
    // Remove it immediately: most timers are deadlines that never fire, and each one retains a
    // whole call.
    this.#queue.remove(entry)
  }

  /** Returns the labels of a process's pending events. */
  listPending(actor: ExecutionContext): readonly string[] {
    return [...this.#queue.values()]
      .filter(({ event, isCancelled }) => event.actor === actor && !isCancelled)
      .map(({ event }) => event.label)
  }

  /** Returns the events that are still to run, in no particular order. */
  listEvents(): readonly PendingEvent[] {
    return [...this.#queue.values()].filter(
      ({ event, isCancelled }) => !isCancelled && event.actor?.isDead !== true,
    )
  }

  /** Advances the clock without running events. Those that it passes run next, in order. */
  skipTo(atUs: number): void {
    const passed: Entry[] = []
    for (let next = this.#queue.peek(); next && next.atUs < atUs; next = this.#queue.peek()) {
      this.#queue.pop()
      passed.push(next)
    }
    for (const entry of passed) {
      entry.atUs = atUs
      entry.tieBreaker = TIE_BREAKER.deferred
      entry.sequence = this.#sequence++
      this.#queue.push(entry)
    }
    this.#skippedUs += atUs - this.#nowUs
    this.#nowUs = atUs
    this.#eventCountAtInstantStart = this.#eventCount
  }

  /** Adds a line to the trace at the current time. */
  note(source: string, kind: string, detail: string, describe?: () => StepInfo): void {
    this.#trace.add(this.#nowUs, source, kind, detail, describe)
  }

  /**
   * Runs events until `isDone` returns true or the clock reaches `untilUs`. If the queue is empty,
   * the clock jumps to `untilUs`. `afterEvent` runs once each event has settled, with the clock
   * stopped.
   */
  async run(options: {
    readonly untilUs: number
    readonly isDone: () => boolean
    readonly afterEvent: () => Promise<void> | undefined
  }): Promise<void> {
    await flushMicrotasks()
    while (!options.isDone()) {
      const next = this.#queue.peek()
      if (next === undefined || next.atUs > options.untilUs) {
        // An event can have skipped beyond the limit.
        this.#nowUs = Math.max(this.#nowUs, options.untilUs)
        return
      }
      this.#queue.pop()
      if (this.#isDue(next)) {
        if (next.atUs > this.#nowUs) this.#eventCountAtInstantStart = this.#eventCount
        else if (this.#eventCount - this.#eventCountAtInstantStart >= EVENTS_PER_INSTANT_MAX)
          failStalledProcess(next.event)
        this.#nowUs = next.atUs
        const done = this.#dispatch(next.event)
        await flushMicrotasks()
        if (done instanceof Promise) await done.then(flushMicrotasks)
        this.#advanceRunQueue(next)
        const check = options.afterEvent()
        if (check !== undefined) await check
      }
    }
  }

  #isDue(entry: Entry): boolean {
    const { actor } = entry.event
    if (actor?.isDead === true) return false
    if (entry.isCancelled) {
      this.#advanceRunQueue(entry)
      return false
    }
    if (actor === undefined) return true
    if (actor.pausedUntilUs > entry.atUs) {
      entry.atUs = actor.pausedUntilUs
      entry.tieBreaker = TIE_BREAKER.deferred
      entry.sequence = this.#sequence++
      this.#queue.push(entry)
      return false
    }
    return entry.event.endsWork === true || !this.#enqueueIfBusy(entry, actor)
  }

  /**
   * Adds the entry to the run queue if the CPU is busy or other events are waiting. Returns true if
   * it must wait.
   */
  #enqueueIfBusy(entry: Entry, actor: ExecutionContext): boolean {
    const runQueue = this.#runQueues.get(actor)
    if (runQueue !== undefined && runQueue[0] !== entry) {
      runQueue.push(entry)
      return true
    }
    if (actor.busyUntilUs <= entry.atUs) return false
    if (runQueue === undefined) this.#runQueues.set(actor, [entry])
    this.#scheduleHead(entry, actor)
    return true
  }

  /** Advances the run queue if `entry` was its head. */
  #advanceRunQueue(entry: Entry): void {
    const { actor } = entry.event
    const runQueue = actor && this.#runQueues.get(actor)
    if (actor === undefined || runQueue?.[0] !== entry) return
    runQueue.shift()
    const [next] = runQueue
    if (next === undefined) this.#runQueues.delete(actor)
    else this.#scheduleHead(next, actor)
  }

  #scheduleHead(entry: Entry, actor: ExecutionContext): void {
    entry.atUs = Math.max(this.#nowUs, actor.busyUntilUs)
    entry.tieBreaker = TIE_BREAKER.head
    this.#queue.push(entry)
  }

  #dispatch({ actor, label, run }: ScheduledEvent): void | Promise<void> {
    this.#eventCount += 1
    if (actor?.eventCount !== undefined) actor.eventCount += 1
    Atomics.add(progress, 0, 1)
    this.note(actor?.name ?? '*', 'event', label)
    return actor === undefined ? run() : runGuarded(actor, run)
  }
}

/** Fails the process that is preventing virtual time from advancing (events-per-instant-are-bounded). */
function failStalledProcess({ actor }: ScheduledEvent): void {
  const detail = `the process yielded ${EVENTS_PER_INSTANT_MAX} times in a row, for example with setImmediate, so virtual time cannot advance`
  actor?.onUncaughtError(
    new HoldfastError('HF_SIM_STALLED', { detail, fix: 'Wait with a timer, such as setTimeout.' }),
  )
}

function runGuarded(
  actor: ExecutionContext,
  run: () => void | Promise<void>,
): void | Promise<void> {
  try {
    return runAs(actor, run)
  } catch (error) {
    actor.onUncaughtError(error, 'uncaughtException')
  }
}
