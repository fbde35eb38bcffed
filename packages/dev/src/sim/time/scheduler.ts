/**
 * Virtual time: a list of what will happen, and a loop that lets it happen, one event at a time.
 *
 * Intuition: time does not pass, it jumps to the next event. After each event the loop waits for one
 * turn of the real event loop; then all promises that could settle have settled, and whatever happens
 * next is on the list.
 *
 * Invariants:
 *   V1. Time never goes back; an event is never run before its time.
 *   V2. An event of a dead actor is dropped, so a crash is final: no continuation of it ever runs.
 *   V3. The order of events is decided by time, by a tie-break keyed with the seed and the event's
 *       label, and then by the order of scheduling (as Node orders timers of one instant).
 *   V4. What happens to an actor whose processor is occupied stands in line; the line is first come,
 *       first served, and moves on when the processor is free.
 *   V5. What a pause held back happens at its end, in the order in which it was due.
 *   V6. At most `AT_ONCE_MAX` events happen at one instant: whoever waits by `setImmediate` for what takes
 *       time waits for ever.
 */
import { HoldfastError } from 'holdfast/internal'
import { type Actor, runAs } from '../current-process.ts'
import { chance } from '../prng.ts'
import { OFF, type Ordered, Queue } from './event-queue.ts'
import { progress, turn } from '../real-timers.ts'
import type { Trace } from '../trace.ts'

/**
 * A scheduled event. If `run` returns a promise, time stands still until it settles, so `run` must never return
 * a promise from user code, which may itself be waiting for simulated time.
 */
export interface Happening {
  readonly afterUs: number
  /** Whose it is; `undefined` for the world itself, which never dies. */
  readonly actor?: Actor | undefined
  /** What happens, for the trace; the same in every run of the seed. */
  readonly label: string
  readonly run: () => void | Promise<void>
  /** What the processor was occupied with ends here, so it does not stand in line for it. */
  readonly endsWork?: boolean
}

/** Before all else at the same instant: what a pause held back, then what ends, then the head of a line. */
const TIE = { heldBack: -3, endsWork: -2, head: -1 }

/** More than any program does in one go, turn by turn of the event loop. They take about a second. */
const AT_ONCE_MAX = 50_000

interface Entry extends Ordered {
  /** Moves only while the entry is off the queue, as do the other two. */
  atUs: number
  tie: number
  sequence: number
  readonly happening: Happening
  isCancelled: boolean
}

/** The list of events and the loop over it. */
export class Schedule {
  readonly #queue = new Queue<Entry>()
  /** Who waits for an actor's processor. Only the head of a line is on the queue. */
  readonly #lines = new WeakMap<Actor, Entry[]>()
  readonly #seed: number
  readonly #trace: Trace
  #nowUs = 0
  #sequence = 0
  #events = 0
  /** How many there had been when the present instant began. */
  #eventsBefore = 0

  constructor(seed: number, trace: Trace) {
    this.#seed = seed
    this.#trace = trace
  }

  /** Microseconds since the world began. */
  get nowUs(): number {
    return this.#nowUs
  }

  /** Events that have happened. */
  get events(): number {
    return this.#events
  }

  /** Puts something on the list. The result takes it off again and may be called twice. */
  at(happening: Happening): () => void {
    const atUs = this.#nowUs + Math.max(0, Math.ceil(happening.afterUs))
    const tie =
      happening.endsWork === true ? TIE.endsWork : chance(this.#seed, happening.label, atUs)
    const sequence = this.#sequence++
    const entry: Entry = { atUs, tie, sequence, place: OFF, happening, isCancelled: false }
    this.#queue.push(entry)
    return () => this.#cancel(entry)
  }

  /** Lets something happen within the present event if its actor is free, else as soon as it is. */
  now(happening: Omit<Happening, 'afterUs'> & { readonly actor: Actor }): void {
    const { actor } = happening
    const freeAtUs = Math.max(actor.pausedUntilUs, actor.busyUntilUs)
    const isFree = !actor.isDead && freeAtUs <= this.#nowUs && !this.#lines.has(actor)
    if (isFree) void this.#begin({ ...happening, afterUs: 0 })
    else this.at({ ...happening, afterUs: 0 })
  }

  #cancel(entry: Entry): void {
    const { actor } = entry.happening
    entry.isCancelled = true
    // Whoever is at the head of a line has to make way for the next one when its time comes.
    if (actor !== undefined && this.#lines.get(actor)?.[0] === entry) return
    // At once: most timers are deadlines that nobody needs, and each holds on to a whole call.
    this.#queue.remove(entry)
  }

  /** The labels of what an actor still has before it. */
  pendingOf(actor: Actor): readonly string[] {
    return [...this.#queue.values()]
      .filter(({ happening, isCancelled }) => happening.actor === actor && !isCancelled)
      .map(({ happening }) => happening.label)
  }

  /** Adds a line to the trace, at the present instant. */
  note(who: string, kind: string, detail: string): void {
    this.#trace.add(this.#nowUs, who, kind, detail)
  }

  /**
   * Lets events happen until `isOver` says so or `untilUs` has come, which it has if nothing is left.
   * `between` runs after each event, at rest; time stands still meanwhile.
   */
  async run(options: {
    readonly untilUs: number
    readonly isOver: () => boolean
    readonly between: () => Promise<void> | undefined
  }): Promise<void> {
    await turn()
    while (!options.isOver()) {
      const next = this.#queue.peek()
      if (next === undefined || next.atUs > options.untilUs) {
        this.#nowUs = options.untilUs
        return
      }
      this.#queue.pop()
      if (this.#isDue(next)) {
        if (next.atUs > this.#nowUs) this.#eventsBefore = this.#events
        else if (this.#events - this.#eventsBefore >= AT_ONCE_MAX) standsStill(next.happening)
        this.#nowUs = next.atUs
        const done = this.#begin(next.happening)
        // oxlint-disable-next-line no-await-in-loop -- one event at a time is the point.
        await turn()
        // oxlint-disable-next-line no-await-in-loop -- nothing else until it has come to rest.
        if (done instanceof Promise) await done.then(turn)
        this.#moveOn(next)
        const check = options.between()
        // oxlint-disable-next-line no-await-in-loop -- as above.
        if (check !== undefined) await check
      }
    }
  }

  #isDue(entry: Entry): boolean {
    const { actor } = entry.happening
    if (actor?.isDead === true) return false
    if (entry.isCancelled) {
      this.#moveOn(entry)
      return false
    }
    if (actor === undefined) return true
    if (actor.pausedUntilUs > entry.atUs) {
      entry.atUs = actor.pausedUntilUs
      entry.tie = TIE.heldBack
      entry.sequence = this.#sequence++
      this.#queue.push(entry)
      return false
    }
    return entry.happening.endsWork === true || !this.#standsInLine(entry, actor)
  }

  /** Behind whoever waits for the processor already, or at the head of a new line. */
  #standsInLine(entry: Entry, actor: Actor): boolean {
    const line = this.#lines.get(actor)
    if (line !== undefined && line[0] !== entry) {
      line.push(entry)
      return true
    }
    if (actor.busyUntilUs <= entry.atUs) return false
    if (line === undefined) this.#lines.set(actor, [entry])
    this.#toHead(entry, actor)
    return true
  }

  /** Whoever was at the head is done, so that the next one has the processor. */
  #moveOn(entry: Entry): void {
    const { actor } = entry.happening
    const line = actor && this.#lines.get(actor)
    if (actor === undefined || line?.[0] !== entry) return
    line.shift()
    const [next] = line
    if (next === undefined) this.#lines.delete(actor)
    else this.#toHead(next, actor)
  }

  #toHead(entry: Entry, actor: Actor): void {
    entry.atUs = Math.max(this.#nowUs, actor.busyUntilUs)
    entry.tie = TIE.head
    this.#queue.push(entry)
  }

  #begin({ actor, label, run }: Happening): void | Promise<void> {
    this.#events += 1
    Atomics.add(progress, 0, 1)
    this.note(actor?.name ?? '*', 'event', label)
    return actor === undefined ? run() : runGuarded(actor, run)
  }
}

/** Time does not pass, and whoever is awake at this instant keeps it from passing. */
function standsStill({ actor }: Happening): void {
  const detail = `it has made way ${AT_ONCE_MAX} times in a row, as by setImmediate, and no time passes meanwhile`
  actor?.failed(new HoldfastError('HF_SIM_STALLED', { detail, fix: 'Wait by a timer.' }))
}

function runGuarded(actor: Actor, run: () => void | Promise<void>): void | Promise<void> {
  try {
    return runAs(actor, run)
  } catch (error) {
    actor.failed(error)
  }
}
