/**
 * Preserves the MVCC snapshots of suspended REPEATABLE READ transactions.
 *
 * PostgreSQL retains old row versions while any transaction may need them, and lets a transaction
 * import a snapshot that another has exported. This module writes the saved snapshot as an export
 * file that names the transaction about to begin as its exporter. After importing it, the resumed
 * transaction sees its original data and gets 40001 if it updates a row that has changed since.
 *
 * Invariants:
 *   vacuum-spares-suspended-transactions: Vacuum removes nothing that a suspended transaction may still read. An empty
 *     prepared transaction (the pin), older than all saved snapshots, stays open while any of them is needed.
 *   in-progress-writes-stay-invisible: A transaction that was in progress when a snapshot was taken is invisible in it,
 *     whatever its outcome.
 *
 * Source: ExportSnapshot and ImportSnapshot in PostgreSQL's snapmgr.c.
 */
import type { QueryRunner } from './execute.ts'
import { SUPERUSER } from './roles.ts'

/** A snapshot identifier may contain only digits, the letters A to F and dashes. */
const SNAPSHOT_ID = '0-0'

/** PostgreSQL 18.7, which PGlite contains from 0.5.17. */
const SUBTRANSACTION_COUNT_VERSION_MIN = 180_007

/**
 * Returns the lines that mark the subtransaction list as overflowed, so that PostgreSQL looks
 * subtransactions up instead. Newer versions require the list's length even then, and older ones
 * reject it.
 */
function listSubtransactionLines(serverVersion: number): readonly string[] {
  return serverVersion < SUBTRANSACTION_COUNT_VERSION_MIN ? ['sof:1'] : ['sof:1', 'sxcnt:0']
}

/** Saves and restores MVCC snapshots on one backend. */
export class MvccSnapshots {
  readonly #run: QueryRunner
  readonly #runAsSuperuser: QueryRunner
  readonly #pin: string
  readonly #holders = new Set<object>()
  #isPinned = false
  #dataDirectory: string | undefined
  #version: number | undefined

  /** `pin` names the prepared transaction. Instances that share a backend need different names. */
  constructor(run: QueryRunner, pin = 'hf_pin', runAsSuperuser: QueryRunner = run) {
    this.#runAsSuperuser = runAsSuperuser
    this.#pin = pin
    this.#run = run
  }

  /**
   * Ensures that the transaction's snapshot can be preserved. Call it before the transaction
   * begins, while none is open.
   */
  hold(transaction: object): void {
    this.#holders.add(transaction)
    if (this.#isPinned) return
    this.#script('begin')
    this.#queryValue('select pg_current_xact_id()')
    this.#script(`prepare transaction '${this.#pin}'`)
    this.#isPinned = true
  }

  /** True if the pin exists, so that any snapshot taken from now on is protected from vacuum. */
  get isPinned(): boolean {
    return this.#isPinned
  }

  /** Records that a transaction has ended. */
  release(transaction: object): void {
    this.#holders.delete(transaction)
  }

  /** True if the pin exists but no transaction needs it. */
  get isPinUnused(): boolean {
    return this.#isPinned && this.#holders.size === 0
  }

  /** Removes the pin if it is unused. Call it while no transaction is open. */
  removeUnusedPin(): void {
    if (!this.isPinUnused) return
    this.#script(`rollback prepared '${this.#pin}'`)
    this.#isPinned = false
  }

  /**
   * Discards all state after the database has been restored from a database snapshot, which has no
   * pin.
   */
  reset(): void {
    this.#holders.clear()
    this.#isPinned = false
  }

  /** Returns the snapshot of the open transaction. */
  capture(): string {
    return this.#queryValue('select pg_current_snapshot()::text as seen')
  }

  /**
   * Writes an export file for the next transaction. Call it immediately before that transaction
   * begins. Raising `xmin` to the oldest running transaction is safe, because any older ones in the
   * snapshot were prepared and then rolled back.
   */
  exportSnapshot(snapshot: string): void {
    const [xmin = '', xmax = '', inProgress = ''] = snapshot.split(':')
    const xids = inProgress.split(',').filter((xid) => xid !== '')
    this.#version ??= Number(
      this.#queryValue(`select current_setting('server_version_num') as version`),
    )
    const lines = [`xmax:${xmax}`, `xcnt:${xids.length}`]
    lines.push(
      ...xids.map((xid) => `xip:${xid}`),
      ...listSubtransactionLines(this.#version),
      'rec:0',
    )
    this.#dataDirectory ??= this.#queryValue(`select current_setting('data_directory') as folder`)
    // The role changes within the script, because no other transaction may follow this one.
    this.#script(`
      set local session authorization ${SUPERUSER};
      copy (
        select line from unnest(
          (select array['vxid:' || place[1] || '/' || place[2]::int + 1]
           from (select string_to_array(virtualtransaction, '/') from pg_locks
                 where pid = pg_backend_pid() and locktype = 'virtualxid') as mine (place))
          || (select array['pid:0', 'dbid:' || oid, 'iso:2', 'ro:0'] from pg_database where datname = current_database())
          || ('xmin:' || greatest('${xmin}'::xid8, pg_snapshot_xmin(pg_current_snapshot())))
          || '{${lines.join()}}'::text[]
        ) with ordinality as file (line, number) order by number
      ) to '${this.#dataDirectory}/pg_snapshots/${SNAPSHOT_ID}'`)
  }

  /**
   * Imports the exported snapshot into the open transaction, which must not have read anything yet.
   */
  importSnapshot(): void {
    this.#script(`set transaction snapshot '${SNAPSHOT_ID}'`)
  }

  #script(text: string): void {
    this.#run({ text, params: undefined })
  }

  #queryValue(text: string): string {
    const [row = {}] = this.#runAsSuperuser({ text, params: [] }).rows
    return String(Object.values(row)[0])
  }
}
