/**
 * Decides whether a database with quorum durability admits writes.
 *
 * A commit that waits for a missing standby ignores `statement_timeout`, and its backend keeps
 * waiting after the client has left. Writes would therefore fill first the pool and then the server.
 *
 * Invariants:
 *   gate-closes-only-on-evidence: The gate closes only on evidence from the server, never because of a local timeout.
 *   closing-abandons-writes: Closing abandons all writes in progress, which frees their connections for reads.
 *   overdue-commits-keep-gate-closed: The gate stays closed while any commit is overdue on the server. The backends
 *     that wait there are therefore at most those that were admitted before it closed.
 *   open-gate-runs-no-statement: While the gate is open and no commit is overdue, it runs no statement.
 *
 * Rejected: canceling the waits, which would make unreplicated rows visible to reads (ADR 0053).
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Timers } from '../../core/base/world/world.ts'
import { type QuorumStatus, STANDBY_WAIT_MS_MAX } from '../../core/db/quorum-sql.ts'

const INSPECT_INTERVAL_MS = 1_000

/** Gives the server's measurement of a wait time to exceed the limit too. */
const OVERDUE_MS = STANDBY_WAIT_MS_MAX + 100

/** The reason for a closed gate if the server requires no standby. */
export const NOT_CONFIGURED = "the server's synchronous_standby_names is empty"

/** The gate of one process for one database. */
export class QuorumGate {
  readonly #timers: Timers
  readonly #inspect: () => Promise<QuorumStatus>
  readonly #writers = new Set<(reason: string) => void>()
  readonly #overdue = new Set<object>()
  /** Why the gate is closed, or `undefined` if it is open. */
  #reason: string | undefined
  /** Set while an inspection is scheduled or running. */
  #cancelInspection: (() => void) | undefined
  #isStopped = false

  constructor(timers: Timers, inspect: () => Promise<QuorumStatus>) {
    this.#timers = timers
    this.#inspect = inspect
  }

  /** @throws HF_DB_NO_QUORUM (effect none) if the gate is closed. */
  assertOpen(): void {
    if (this.#reason !== undefined) throw noQuorumError(this.#reason, 'none')
  }

  /** Calls `abandon` if the gate closes before the returned function is called. */
  addWriter(abandon: (reason: string) => void): () => void {
    this.#writers.add(abandon)
    return () => this.#writers.delete(abandon)
  }

  /** Times a commit until the returned function is called. */
  watchCommit(): () => void {
    const commit = {}
    const cancel = this.#timers.after(OVERDUE_MS, () => {
      this.#overdue.add(commit)
      this.#scheduleInspection(0)
    })
    return () => {
      cancel()
      this.#overdue.delete(commit)
    }
  }

  /** Closes the gate until an inspection finds the quorum again. */
  close(reason: string): void {
    this.#reason = reason
    for (const abandon of this.#writers) abandon(reason)
    this.#scheduleInspection(INSPECT_INTERVAL_MS)
  }

  /** Inspects the server, and opens or closes the gate. @throws HF_DB_* */
  async refresh(): Promise<void> {
    const { isConfigured, waiting } = await this.#inspect()
    if (!isConfigured) this.close(NOT_CONFIGURED)
    else if (waiting === 0) this.#reason = undefined
    else
      this.close(
        `commits have waited more than ${STANDBY_WAIT_MS_MAX} ms for a synchronous standby (${waiting} waiting)`,
      )
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelInspection?.()
  }

  #scheduleInspection(delayMs: number): void {
    if (this.#isStopped || this.#cancelInspection !== undefined) return
    this.#cancelInspection = this.#timers.after(delayMs, () => void this.#runInspection())
  }

  async #runInspection(): Promise<void> {
    // A server that does not respond is no evidence (gate-closes-only-on-evidence). Requests report that failure
    // themselves.
    await this.refresh().catch(() => undefined)
    this.#cancelInspection = undefined
    if (this.#reason !== undefined || this.#overdue.size > 0)
      this.#scheduleInspection(INSPECT_INTERVAL_MS)
  }
}

/** Creates the error for a write without a quorum. */
export function noQuorumError(detail: string, effect: 'none' | 'unknown'): HoldfastError {
  return new HoldfastError('HF_DB_NO_QUORUM', { detail, effect, retryAfterMs: INSPECT_INTERVAL_MS })
}
