/**
 * Statements that reached a simulated server, and wait there until they can be executed.
 *
 * Invariants:
 *   Q1. Each is tried again whenever a transaction ends, and at the latest when it has waited for as long as
 *       it may. One that waits for the engine, and not for a lock, also tries whether its owner is idle.
 */
import { IDLE_US } from './interleaver.ts'
import type { Schedule } from '../time/scheduler.ts'
import { type Blocked, ConnectionLost } from './statement.ts'

/** How long a statement may wait, in ms. */
const BLOCKED_MS_MAX = 5_000

/** Those who wait at one server. */
export class WaitingStatements {
  readonly #schedule: Schedule
  readonly #server: string
  readonly #retry: (blocked: Blocked) => void
  /** Each with what stops its alarm. */
  readonly #waiting = new Map<Blocked, () => void>()

  constructor(schedule: Schedule, server: string, retry: (blocked: Blocked) => void) {
    this.#schedule = schedule
    this.#server = server
    this.#retry = retry
  }

  /** What its client is told if it has waited for as long as it may. */
  gaveUp(
    { sinceUs }: Blocked,
    { forLock }: { readonly forLock: boolean },
  ): ConnectionLost | undefined {
    // Instants are fractions, and the one that was aimed at may be missed by the last digit.
    if (this.#schedule.nowUs - sinceUs <= BLOCKED_MS_MAX * 1_000 - 1) return undefined
    const what = forLock ? 'a lock' : 'a transaction that keeps others out'
    return new ConnectionLost(`after ${BLOCKED_MS_MAX} ms of waiting for ${what}`)
  }

  /** Keeps a statement; `forLock` says what it waits for. */
  add(blocked: Blocked, { forLock }: { readonly forLock: boolean }): void {
    const leftUs = blocked.sinceUs + BLOCKED_MS_MAX * 1_000 - this.#schedule.nowUs
    const afterUs = forLock ? leftUs : Math.min(leftUs, IDLE_US + 1)
    const label = `blocked ${this.#server}#${blocked.trip.ordinal}`
    const run = (): void => this.#again(blocked)
    this.#waiting.set(blocked, this.#schedule.at({ afterUs, label, run }))
  }

  /** Tries a statement again after this time, whatever happens meanwhile. */
  later(blocked: Blocked, afterUs: number): void {
    const label = `commit ${this.#server}#${blocked.trip.ordinal}`
    const run = (): void => {
      if (blocked.session.awaits(blocked.statement)) this.#retry(blocked)
    }
    this.#schedule.at({ afterUs, label, run })
  }

  /** Tries those again for whom something may have changed. */
  wake(isConcerned: (blocked: Blocked) => boolean): void {
    for (const blocked of [...this.#waiting.keys()].filter(isConcerned)) {
      const run = (): void => this.#again(blocked)
      this.#schedule.at({ afterUs: 0, label: `unblock ${this.#server}`, run })
    }
  }

  #again(blocked: Blocked): void {
    const stopAlarm = this.#waiting.get(blocked)
    if (stopAlarm === undefined) return
    stopAlarm()
    this.#waiting.delete(blocked)
    if (blocked.session.awaits(blocked.statement)) this.#retry(blocked)
  }
}

/** What a client is told whose transaction made room and cannot be put back. */
export function cannotGoOn(): ConnectionLost {
  return new ConnectionLost('which cannot repeat this transaction after it had to wait for another')
}
