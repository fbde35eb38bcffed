/**
 * Checks each new database server (`db/restore.ts`), at the start and while the service runs, and
 * reports a restore.
 *
 * Holdfast's own transactions do not wait for this worker, because they run the check when they need
 * it. The application's own transactions cannot do that.
 */
import { BackgroundLoop, type BackgroundWorker } from '../execution/background/index.ts'
import type { ServiceContext } from '../execution/context/index.ts'
import { IS_CHECK_DUE, recoverFromRestore } from '../db/index.ts'
import { assert, HoldfastError } from '../base/errors/index.ts'

const POLL_INTERVAL_MS = 4_000

/** A check can wait a minute for a lock, which must not delay a shutdown. */
const ABANDON_MS = 1_000

const RESTORED_AT = `coalesce((select extract(epoch from restored_at)::text from hf.restore), '')`

const SELECT_STATE = `select ${IS_CHECK_DUE} as "isDue", ${RESTORED_AT} as "restoredAt"`

interface State {
  readonly isDue: boolean
  readonly restoredAt: string
}

/** Watches one database on a PostgreSQL server. Other databases are never restored from a dump. */
export class RestoreCheck implements BackgroundWorker {
  readonly startsInEveryRole = true
  readonly #context: ServiceContext
  readonly #loop: BackgroundLoop
  /** The latest restore that this instance has reported, or that was repaired before it started. */
  #restoredAt: string | undefined

  constructor(context: ServiceContext) {
    this.#context = context
    this.#loop = new BackgroundLoop(context, {
      name: 'restore',
      step: () => this.run().then(() => POLL_INTERVAL_MS),
      idle: {
        dueAt: (bind) =>
          `case when ${IS_CHECK_DUE} or ${RESTORED_AT} <> ${bind(this.#restoredAt)} then now() end`,
      },
      abandonMs: ABANDON_MS,
    })
  }

  /** Checks a migrated database. @throws HF_DB_RESTORE_INCOMPLETE (effect none) */
  async run(): Promise<void> {
    const { isDue, restoredAt } = await this.#readState()
    this.#restoredAt ??= restoredAt
    if (isDue) await recoverFromRestore(this.#context.database)
    const latest = isDue ? (await this.#readState()).restoredAt : restoredAt
    if (latest === this.#restoredAt) return
    this.#restoredAt = latest
    const error = new HoldfastError('HF_DB_RESTORED', {
      detail: 'the database was restored from a backup or moved to another cluster',
      fix: 'The service continues. If the copy lacks recent commits, reconcile them as docs/operate/backup-and-restore.md describes.',
    })
    this.#loop.report(error)
  }

  start(): void {
    this.#loop.start(POLL_INTERVAL_MS)
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  async #readState(): Promise<State> {
    const [state] = (await this.#context.database.query<State>(SELECT_STATE)).rows
    assert(state !== undefined, 'a select without a table returns one row')
    return state
  }
}
