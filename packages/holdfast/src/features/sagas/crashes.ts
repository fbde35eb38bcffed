/**
 * Finds and stops a saga that kills its process, for example by exhausting the heap.
 *
 * A process cannot record why it died, so each claim that expires is counted in the saga's row, until
 * the saga next makes progress. The count includes innocent sagas that were running at the time.
 * After two crashes a saga is a suspect. A process runs suspects one at a time, so that the innocent
 * ones make progress and only the count of the cause keeps growing.
 *
 * Invariants:
 *   K1. A crash is not a failed attempt, so it never compensates a saga.
 *   K2. Suspects are claimed one at a time. One that only waits for its turn is not counted.
 *
 * Rejected alternative: running a suspect with no other saga at all. One slow suspect would then
 * stop all sagas.
 */
import type { Timers, World } from '../../base/world/index.ts'

const CRASHES_SUSPECT = 2
const CRASHES_STUCK = 4

/** After this many crashes in a row, a saga waits for an operator. */
export const CRASHES_PARKED = 6

/** True for a row of `hf.saga` that must run in isolation. */
export const IS_SUSPECT_SQL: string = `(crashes >= ${CRASHES_SUSPECT})`

/** Most new suspects are innocent, and their slow steps should not wait for each other. */
const FIRST_ISOLATION_MS = 1_000

/** Returns true if a saga with this many crashes runs in isolation. */
export function isSuspect(crashes: number): boolean {
  return crashes >= CRASHES_SUSPECT
}

/** Returns the stuck reason of a saga with this many crashes, if it has one. */
export function describeCrashes(crashes: number): string | undefined {
  if (crashes < CRASHES_STUCK) return undefined
  const next = crashes < CRASHES_PARKED ? 'is being retried' : 'needs an operator'
  return `Its process stopped ${crashes} times in a row while running it, and it ${next}: its code may exhaust the memory or block the event loop`
}

// The services and shards of a process crash together, and they share its timers.
const latest = new WeakMap<Timers, Isolation>()

/** The right to run a suspect, which one worker of a process has at a time. */
export class Isolation {
  readonly #clock: World['clock']
  #untilMs = Infinity

  private constructor(clock: World['clock']) {
    this.#clock = clock
  }

  /** Returns `undefined` if another suspect is running. */
  static tryEnter({ clock, timers }: World): Isolation | undefined {
    const previous = latest.get(timers)
    if (previous !== undefined && previous.#untilMs > clock.monotonicMs()) return undefined
    const isolation = new Isolation(clock)
    latest.set(timers, isolation)
    return isolation
  }

  /** Keeps the isolation for the run of a saga with this many crashes. */
  holdFor(crashes: number, run: Promise<unknown>): void {
    if (crashes === CRASHES_SUSPECT) this.#untilMs = this.#clock.monotonicMs() + FIRST_ISOLATION_MS
    const leave = (): void => this.leave()
    run.then(leave, leave)
  }

  leave(): void {
    this.#untilMs = -Infinity
  }
}
