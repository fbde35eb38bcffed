/**
 * Records in `hf.lifeline` which connections end with this process, so that other workers need not wait for its leases
 * (`ended-workers.ts`). The operating system closes the connections of a process that has ended, and keeps those of
 * one that is frozen or blocked.
 *
 * Invariants:
 *   only-unbroken-connections-prove: A worker has a row only if the server sees the port from which it has connected.
 *     A proxy or a pooler has a port of its own, and its restart would look like the end of the process. A Unix socket
 *     has no port, so it could hide one.
 *   two-connections-must-end: A row names the listener's connection and the one that has written the row. A firewall
 *     can reset the first without the worker's knowledge, and the worker closes the second after a timeout.
 *   live-worker-withdraws: A worker whose lifeline ends deletes its row at once. So does one that stops, unless it has
 *     abandoned functions.
 *   lost-row-only-delays: Without a row, the leases apply. No failure of this module is reported, therefore.
 */
import type { Lifeline } from '../db/connection.ts'
import type { Database } from '../db/database.ts'
import { IS_UNRECORDED_SQL } from '../db/emptied-schema.ts'
import type { Runtime } from '../runtime/runtime.ts'

/** Announces a new row, or that its worker is running items. The payload is the worker's ID. */
export const LIFELINE_CHANNEL = 'hf.lifelines'

/** The value of `server_state`, for a row of `pg_stat_database`. */
export const SERVER_STATE_SQL = `concat(extract(epoch from pg_postmaster_start_time()), ' ', sessions_killed)`

/** How often the row is written while items run. */
const CONFIRM_MS = 3_000

/** Items that end sooner cause no statement. */
const FIRST_CONFIRM_MS = 100

/** The pauses between the attempts to withdraw: short during the grace, and then for as long as the row counts. */
const RETRY_MS: readonly number[] = [50, 50, 100, 100, 100, 100, 500, 1_000, 2_000, 4_000, 5_000]

/** A write may take as long as a renewal, unless a shutdown waits for it. */
const TIMEOUT_MS = { usual: 3_000, atStop: 1_000 }

/** False if the application has made the server give up a silent client sooner than `ended-workers.ts` expects. */
const WAITS_FOR_SILENT_CLIENTS = `
  current_setting('tcp_user_timeout')::int not between 1 and 14999
  and current_setting('tcp_keepalives_idle')::bigint
    + current_setting('tcp_keepalives_interval')::bigint * current_setting('tcp_keepalives_count')::int >= 15`

/** `$1` is the worker's ID, `$2` and `$3` are the process ID and the port of its lifeline, and `$4` is `abandoned`. */
const CONFIRM_SQL = `
  with written as (
    insert into hf.lifeline (worker, pids, server_state, abandoned, seen_at)
    select $1, array[pid, pg_backend_pid()], ${SERVER_STATE_SQL}, $4::text[], now()
    from pg_stat_get_activity($2), pg_stat_database
    where client_port = $3
      and datname = current_database()
      and ${WAITS_FOR_SILENT_CLIENTS}
      -- In a truncated schema, a row would look like the beginning of a restore.
      and not (${IS_UNRECORDED_SQL})
    on conflict (worker) do update
    set (pids, server_state, abandoned, seen_at, ended_at) =
      (excluded.pids, excluded.server_state, excluded.abandoned, now(), null)
    returning worker
  ), withdrawn as (
    delete from hf.lifeline
    where worker = $1
      and not exists (select from written)
  )
  select pg_notify('${LIFELINE_CHANNEL}', worker)::text
  from written`

const WITHDRAW_SQL = `delete from hf.lifeline where worker = $1`

/** What the row says about a worker. */
export interface LifelineOwner {
  readonly id: string
  isRunningItems(): boolean
  /** Lists the values of the column `abandoned`. */
  listAbandoned(): readonly string[]
}

/** The row of one worker. */
export class LifelineRecord {
  readonly #context: Runtime
  readonly #owner: LifelineOwner
  /** The present lifeline, unless it is known to prove nothing. */
  #lifeline: Lifeline | undefined
  #releaseLifeline: (() => void) | undefined
  #mayHaveRow = false
  #isStopped = false
  /** True once `stop` has returned, after which the worker closes its connections. */
  #hasLostConnections = false
  #writing: Promise<void> = Promise.resolve()
  #isWriteWaiting = false
  #isScheduled = false

  constructor(context: Runtime, owner: LifelineOwner) {
    this.#context = context
    this.#owner = owner
  }

  /** Call it for each new connection of the listener. */
  onLifeline(lifeline: Lifeline): void {
    if (lifeline.port === undefined) return
    this.#lifeline = lifeline
    void lifeline.ended.then(() => {
      if (this.#lifeline !== lifeline) return undefined
      this.#lifeline = undefined
      return this.update()
    })
    void this.update()
  }

  /** Call it when an attempt starts. */
  onStarted(): void {
    this.#schedule(FIRST_CONFIRM_MS)
  }

  /** Writes the row as soon as an earlier write has ended. It never rejects. */
  update(failures = 0): Promise<void> {
    if (!this.#isWriteWaiting) this.#writing = this.#writing.then(() => this.#update(failures))
    this.#isWriteWaiting = true
    return this.#writing
  }

  /** Call it before the listener is released. With abandoned functions, the lifeline stays until they have returned. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#releaseLifeline = this.#lifeline?.keep()
    await this.update()
    this.#hasLostConnections = true
  }

  get #isBusy(): boolean {
    const isRunning = !this.#isStopped && this.#owner.isRunningItems()
    return isRunning || this.#owner.listAbandoned().length > 0
  }

  /** True if the row has outlived its lifeline, although this worker can still have work. */
  get #isCutOff(): boolean {
    return this.#lifeline === undefined && (!this.#isStopped || this.#isBusy)
  }

  #schedule(delayMs: number): void {
    if (this.#lifeline === undefined || this.#isScheduled) return
    this.#isScheduled = true
    this.#context.world.timers.afterUnref?.(delayMs, () => {
      this.#isScheduled = false
      if (this.#isBusy) void this.update()
    })
  }

  async #update(failures: number): Promise<void> {
    this.#isWriteWaiting = false
    if (this.#isStopped && !this.#isBusy) this.#lifeline = undefined
    try {
      if (this.#lifeline !== undefined || this.#mayHaveRow) await this.#write()
    } catch {
      const pauseMs = RETRY_MS[failures]
      if (pauseMs !== undefined && this.#isCutOff)
        this.#context.world.timers.afterUnref?.(pauseMs, () => void this.update(failures + 1))
    }
    if (this.#isBusy) this.#schedule(CONFIRM_MS)
    if (this.#lifeline !== undefined) return
    this.#releaseLifeline?.()
    this.#releaseLifeline = undefined
  }

  async #write(): Promise<void> {
    const { database } = this.#context
    // After a cut, the pool may be busy or have dead connections. The heartbeat's one is left to the renewals.
    if (!this.#hasLostConnections && !this.#isCutOff) return this.#send(database)
    const own = database.openDedicated?.()
    await this.#send(own ?? database).finally(() => own?.close())
  }

  async #send(database: Database): Promise<void> {
    const { id } = this.#owner
    const lifeline = this.#lifeline
    this.#mayHaveRow = true
    const statement =
      lifeline === undefined
        ? { text: WITHDRAW_SQL, params: [id] }
        : {
            text: CONFIRM_SQL,
            params: [id, lifeline.pid, lifeline.port, this.#owner.listAbandoned()],
          }
    const timeoutMs = this.#isStopped ? TIMEOUT_MS.atStop : TIMEOUT_MS.usual
    const [result] = await database.queryAll([{ ...statement, isPlannedOnce: true }], { timeoutMs })
    this.#mayHaveRow = lifeline !== undefined && result?.rows.length === 1
    if (!this.#mayHaveRow && this.#lifeline === lifeline) this.#lifeline = undefined
  }
}
