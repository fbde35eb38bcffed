/**
 * How the attempts of jobs and of workflows get through a shutdown or an outage of the database.
 */
import { exponentialBackoffMs } from '../../base/async/index.ts'
import { TimedSignal, type World } from '../../base/world/index.ts'
import { findDatabaseError } from '../../db/index.ts'
import { isTurnedAway } from '../../rpc/index.ts'

/** The time that an attempt has to save its work once it is handed over. */
export const HANDOVER_MS = 2_000

const RETRIES = { firstMs: 100, delayMsMax: 5_000, totalMsMax: 3_600_000 }

/** Records whether a function could notice the abort, through `signal` or through a call. */
export class ObservedSignal extends TimedSignal {
  isObserved = false

  override get signal(): AbortSignal {
    this.isObserved = true
    return super.signal
  }

  override get aborted(): boolean {
    this.isObserved ||= this.isTimedOut
    return super.aborted
  }

  override addEventListener(...listener: Parameters<TimedSignal['addEventListener']>): void {
    this.isObserved = true
    super.addEventListener(...listener)
  }
}

/** Repeats the fenced writes of one attempt, so that its function need not run again. */
export class WriteRetrier {
  readonly #world: World
  readonly #gaveUp = Promise.withResolvers<true>()
  readonly #cancelTimers: (() => void)[] = []

  constructor(world: World) {
    this.#world = world
  }

  /** Repeats a write until the database accepts it, for up to an hour or until the attempt has been handed over. */
  async persist<T>(
    write: (previousError: unknown) => Promise<T>,
    mayRepeat: (error: unknown) => boolean = isTransient,
  ): Promise<T> {
    const { clock, random } = this.#world
    const { firstMs, delayMsMax, totalMsMax } = RETRIES
    const untilMs = clock.monotonicMs() + totalMsMax
    for (let round = 0, previous: unknown; ; round += 1) {
      try {
        return await write(previous)
      } catch (error) {
        if (!mayRepeat(error) || clock.monotonicMs() >= untilMs) throw error
        previous = error
      }
      const delayMs = ((1 + random.float()) / 2) * exponentialBackoffMs(firstMs, round, delayMsMax)
      const delay = new Promise<false>((resolve) => this.#after(delayMs, () => resolve(false)))
      if (await Promise.race([delay, this.#gaveUp.promise])) throw previous
    }
  }

  /** Stops repeating after `HANDOVER_MS`. */
  giveUpSoon(): void {
    this.#after(HANDOVER_MS, () => this.#gaveUp.resolve(true))
  }

  close(): void {
    for (const cancel of this.#cancelTimers) cancel()
    this.#gaveUp.resolve(true)
  }

  #after(ms: number, callback: () => void): void {
    this.#cancelTimers.push(this.#world.timers.after(ms, callback))
  }
}

/** True if the database may accept the same transaction later. */
function isTransient(error: unknown): boolean {
  const cause = findDatabaseError(error)
  const codes: readonly unknown[] = ['HF_DB_COMMIT_UNKNOWN', 'HF_DB_TIMEOUT', 'HF_DB_UNREACHABLE']
  return isTurnedAway(cause ?? error) || codes.includes(cause?.code)
}
