/**
 * Checks each new database server (`core/db/restore.ts`), at the start and while the service runs, and
 * reports a restore and the work that it holds back. It also notices if the tables are truncated
 * under the service (`core/db/emptied-schema.ts`).
 *
 * Holdfast's own transactions do not wait for this worker, because they run the check when they need
 * it. The application's own transactions cannot do that.
 */
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { IS_CHECK_DUE, recoverFromRestore } from '../db/restore.ts'
import { IS_UNRECORDED_SQL, markIfTruncated, registerWriter } from '../db/emptied-schema.ts'
import { RELEASE_OR_DISCARD } from '../db/tables/copies.ts'
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'

const POLL_INTERVAL_MS = 4_000

/** A check can wait a minute for a lock, which must not delay a shutdown. */
const ABANDON_MS = 1_000

const timeSql = (column: string): string =>
  `coalesce((select extract(epoch from ${column})::text from hf.restore), '')`

const RESTORED_AT = timeSql('restored_at')

const SELECT_STATE = `
  select ${IS_CHECK_DUE} as "isDue", ${RESTORED_AT} as "restoredAt", ${timeSql('held_at')} as "heldAt",
    ${IS_UNRECORDED_SQL} as "isUnrecorded", hf.database_identity() as identity`

interface State {
  readonly isDue: boolean
  readonly restoredAt: string
  /** Empty unless work is held. */
  readonly heldAt: string
  readonly isUnrecorded: boolean
  readonly identity: string
}

const WORK_HELD = {
  detail: 'the unfinished work that it was copied with is held',
  fix: RELEASE_OR_DISCARD,
}

const NOTHING_HELD = {
  detail: 'the database was restored from a backup or moved to another cluster',
  fix: 'No work is held. If it lacks recent commits, reconcile them as docs/library/backup-and-restore.md describes.',
}

/** Watches one database on a PostgreSQL server. Other databases are never restored from a dump. */
export class RestoreCheck implements BackgroundWorker {
  readonly #context: Runtime
  readonly #loop: BackgroundLoop
  /** The latest restore that this instance has reported, or that was repaired before it started. */
  #restoredAt: string | undefined
  /** The latest hold that this instance has reported. Each instance reports one that began before it started. */
  #heldAt = ''
  /** The identity of the database at the first check. */
  #identity = ''
  #unregister: (() => void) | undefined
  readonly #reinitialize: () => Promise<void>

  constructor(context: Runtime, reinitialize: () => Promise<void>) {
    this.#reinitialize = reinitialize
    this.#context = context
    this.#loop = new BackgroundLoop(context, {
      name: 'restore',
      step: () => this.run().then(() => POLL_INTERVAL_MS),
      idle: {
        dueAt: (bind) =>
          `case when ${IS_CHECK_DUE} or ${IS_UNRECORDED_SQL} or ${RESTORED_AT} <> ${bind(this.#restoredAt)} then now() end`,
      },
      abandonMs: ABANDON_MS,
    })
  }

  /** Checks a migrated database. @throws HF_DB_RESTORE_INCOMPLETE (effect none) */
  async run(): Promise<void> {
    const state = await this.#readState()
    const { isDue, restoredAt, isUnrecorded, identity } = state
    this.#identity ||= identity
    this.#restoredAt ??= restoredAt
    // Empty tables with another identity are a copy that the service was switched to. Its rows may still arrive.
    if (isUnrecorded && identity === this.#identity) await this.#reinitialize()
    if (isDue) await recoverFromRestore(this.#context.database)
    this.#report(isDue ? await this.#readState() : state)
  }

  start(): void {
    this.#unregister = registerWriter(this.#identity)
    this.#loop.start(POLL_INTERVAL_MS)
  }

  async stop(): Promise<void> {
    await Promise.all([
      this.#loop.stop(),
      this.#unregister && this.#markIfTruncated().catch(() => undefined),
    ])
    this.#unregister?.()
    this.#unregister = undefined
  }

  #report({ restoredAt, heldAt }: State): void {
    // A truncation removes both times.
    const isNewHold = heldAt !== '' && heldAt !== this.#heldAt
    const isNewRestore = restoredAt !== '' && restoredAt !== this.#restoredAt
    this.#heldAt = heldAt
    this.#restoredAt = restoredAt
    if (!isNewHold && !isNewRestore) return
    this.#loop.report(new HoldfastError('HF_DB_RESTORED', heldAt === '' ? NOTHING_HELD : WORK_HELD))
  }

  /** Covers a truncation since the last poll. If it fails, the next start reports the state of the tables. */
  async #markIfTruncated(): Promise<void> {
    const { database } = this.#context
    const options = { timeoutMs: ABANDON_MS }
    const { rows } = await database.query(`select where ${IS_UNRECORDED_SQL}`, [], options)
    if (rows.length > 0) await database.transaction(options, markIfTruncated)
  }

  async #readState(): Promise<State> {
    const [state] = (await this.#context.database.query<State>(SELECT_STATE)).rows
    assert(state !== undefined, 'a select without a table returns one row')
    return state
  }
}
