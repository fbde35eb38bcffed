/**
 * Reports long-running transactions that prevent vacuum from removing delivered outbox rows.
 *
 * A queue in a table depends on vacuum. One open transaction blocks vacuum for the whole database,
 * and the relay then slows down steadily for no visible reason. This monitor identifies the session
 * that is responsible.
 *
 * Invariants:
 *   transaction-monitor-is-rate-limited: It runs at most one statement every CHECK_INTERVAL_MS and reports at most once
 *     a minute.
 */
import { Deadline } from '../../base/time/deadline.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { Database } from '../../db/database.ts'
import type { Clock } from '../../base/world/world.ts'

const CHECK_INTERVAL_MS = 10_000

const REPORT_INTERVAL_MS = 60_000

/**
 * A transaction that is open for longer than this has been leaked, or should not share a database
 * with a queue.
 */
const TRANSACTION_AGE_MS_MAX = 60_000

interface OpenTransaction {
  readonly pid: number
  readonly application: string
  readonly state: string
  readonly ageMs: number
}

/** Monitors the transactions of one database. */
export class LongTransactionMonitor {
  readonly #database: Database
  readonly #clock: Clock
  #nextCheck: Deadline
  #nextReport: Deadline

  constructor(database: Database, clock: Clock) {
    this.#database = database
    this.#clock = clock
    this.#nextCheck = Deadline.in(clock, CHECK_INTERVAL_MS)
    this.#nextReport = Deadline.in(clock, 0)
  }

  /**
   * Checks for a long-running transaction if a check is due.
   *
   * @throws HF_DB_LONG_TRANSACTION (effect none)
   */
  async check(): Promise<void> {
    if (this.#database.exclusive || !this.#nextCheck.hasPassed()) return
    this.#nextCheck = Deadline.in(this.#clock, CHECK_INTERVAL_MS)
    const { rows } = await this.#database.query<OpenTransaction>(SELECT_OLDEST_TRANSACTION, [
      TRANSACTION_AGE_MS_MAX,
    ])
    const [transaction] = rows
    if (transaction === undefined || !this.#nextReport.hasPassed()) return
    this.#nextReport = Deadline.in(this.#clock, REPORT_INTERVAL_MS)
    const { pid, application, state, ageMs } = transaction
    throw new HoldfastError('HF_DB_LONG_TRANSACTION', {
      detail: `process ${pid} (${application}, ${state}) has had a transaction open for ${Math.round(ageMs / 1_000)} s`,
      data: transaction,
    })
  }
}

/**
 * Selects the oldest transaction that has held back vacuum for more than $1 milliseconds. A role without
 * pg_read_all_stats cannot see the sessions of other roles, so those are not reported.
 */
const SELECT_OLDEST_TRANSACTION = `
  select pid, coalesce(nullif(application_name, ''), 'no name') as application, state,
    (extract(epoch from clock_timestamp() - xact_start) * 1000)::float8 as "ageMs"
  from pg_stat_activity
  where datname = current_database()
    and pid <> pg_backend_pid()
    and (backend_xmin is not null or backend_xid is not null)
    and xact_start < clock_timestamp() - $1::float8 * interval '1 millisecond'
    and backend_type = 'client backend'
  order by xact_start
  limit 1`
