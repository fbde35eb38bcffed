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
 *   K3. Keys take turns at the isolation. Those whose sagas have crashed least often go first.
 *   K4. A key's suspects run in one process at a time, so after a crash they wait for the claim to
 *       expire. Once one has crashed as a suspect, the key's other sagas wait for the suspects.
 *   K5. A key runs its most suspected saga first, and stops while PARKED_PER_KEY_MAX are parked.
 *       So the number of crashes that a key causes does not grow with its backlog.
 *
 * K4 and K5 do not apply to sagas without a key, because they would stop all of them.
 *
 * Rejected alternative: running a suspect with no other saga at all. One slow suspect would then
 * stop all sagas.
 */
import type { Timers, World } from '../../base/world/index.ts'

const CRASHES_SUSPECT = 2
const CRASHES_STUCK = 4

/** After this many crashes in a row, a saga waits for an operator. */
export const CRASHES_PARKED = 6

const PARKED_PER_KEY_MAX = 3

/** True for a row of `hf.saga` that must run in isolation. */
export const IS_SUSPECT_SQL: string = `(crashes >= ${CRASHES_SUSPECT} and expires_at is null)`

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
  const reason = `Its process stopped ${crashes} times in a row while running it, and it ${next}: its code may exhaust the memory or block the event loop`
  if (crashes < CRASHES_PARKED) return reason
  return `${reason}. ${PARKED_PER_KEY_MAX} such sagas of one tenant or concurrency key stop its other sagas`
}

/** The suspects of one key, including the parked ones. */
export interface SuspectKey {
  readonly key: string
  /** The highest count among them. */
  readonly crashes: number
  readonly parked: number
  readonly hasReady: boolean
  /** True if a parked saga is due, for example because it was canceled. */
  readonly hasReadyParked: boolean
  readonly hasClaimed: boolean
  /** True if another process, which may have crashed, has claimed one. */
  readonly isClaimedElsewhere: boolean
}

/** Returns true if the key's sagas that are not suspects must wait (K4, K5). */
export function isHeldBack({ key, crashes, parked, hasReady, hasClaimed }: SuspectKey): boolean {
  if (key === '') return false
  return parked >= PARKED_PER_KEY_MAX || (crashes > CRASHES_SUSPECT && (hasReady || hasClaimed))
}

/** Returns the keys that may run a suspect, in the order of their turns after `lastKey` (K3). */
export function orderSuspectKeys(keys: readonly SuspectKey[], lastKey: string): string[] {
  const hadTurn = ({ key }: SuspectKey): number => Number(key <= lastKey)
  return keys
    .filter(mayRunSuspect)
    .toSorted(
      (a, b) => a.crashes - b.crashes || hadTurn(a) - hadTurn(b) || (a.key < b.key ? -1 : 1),
    )
    .map(({ key }) => key)
}

function mayRunSuspect(suspects: SuspectKey): boolean {
  if (suspects.key === '') return suspects.hasReady
  if (suspects.isClaimedElsewhere) return false
  return suspects.parked < PARKED_PER_KEY_MAX ? suspects.hasReady : suspects.hasReadyParked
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
