/**
 * The database on which the verbs of `jobs` and `workflows` run, as one caller reaches it.
 */
import { announce } from '../db/announcer.ts'
import { ANY_CHANGE } from '../db/producer.ts'
import { JOBS_CHANNEL } from './enqueue.ts'
import type { Database } from '../db/database.ts'
import type { Executor } from '../db/connection.ts'
import { frameworkExecutor } from '../db/framework-schema.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import type { ChangeReport } from '../model/jobs/work-filter.ts'
import type { Job } from '../model/jobs/job.ts'
import type { Rows } from '../model/executor.ts'
import type { Keyring } from '../encryption/keyring.ts'

/** A transaction of a `Store`. */
export interface StoreTransaction {
  readonly executor: Executor
  /** Plans each statement with indexes, unless the transaction belongs to the application. */
  readonly byIndex?: Executor
  /** Tells the workers of a name. `ids` are the jobs that a cancellation has ended. */
  onChange(name: string, change: 'enqueued' | 'canceled', ids: readonly string[]): unknown
}

/** Reads and changes the table of jobs. */
export interface Store {
  readonly executor: Executor
  /** It is needed to read or write the application's values. */
  readonly keyring?: Keyring | undefined
  /** Runs one batch of a change, perhaps more than once. It commits, unless the caller has its own transaction. */
  transact<T>(work: (tx: StoreTransaction) => Promise<T>): Promise<T>
}

/** The store of the application's code. */
export interface CallerStore extends Store {
  /** The tenant of a call that names none. It is empty for work without one, and missing for all tenants. */
  readonly tenant?: string | undefined
  /** True if the caller may not name another tenant. */
  readonly isConfined?: boolean
  /** The jobs that this process knows, including those of its workflows. */
  readonly declared: readonly Job[]
}

/** Checks that the caller may use some jobs, and runs one operation. The list is empty for `'*'`. */
export type WithStore = <T>(
  jobs: readonly Job[],
  work: (store: CallerStore) => Promise<T>,
) => Promise<T>

const TIMEOUT = { timeoutMs: 30_000 }

/** Returns the store of an operator. It tells the workers before it returns, because a command then exits. */
export function operatorStore(database: Database, keyring?: Keyring): Store {
  return {
    keyring,
    executor: { query: (text, params) => database.query(text, params, TIMEOUT) },
    async transact(work) {
      let hasChanged = false
      const result = await database.transaction(TIMEOUT, (tx) =>
        work({
          executor: frameworkExecutor(tx),
          byIndex: {
            query: (text, params = []) =>
              queryByIndex({ queryAll: (all) => tx.frameworkQueryAll(all) }, { text, params }),
          },
          onChange: () => void (hasChanged = true),
        }),
      )
      if (hasChanged) await announce(database, JOBS_CHANNEL, [ANY_CHANGE])
      return result
    },
  }
}

/** Returns an executor that passes the rows of each `select` as JSON, so no driver converts or renames a column. */
export function withJsonRows(executor: Executor): Executor {
  return {
    async query<Row>(text: string, params?: readonly unknown[]): Promise<Rows<Row>> {
      if (!/^\s*select\b/.test(text)) return executor.query(text, params)
      const wrapped = `select to_json(selected)::text as fields from (${text}) as selected`
      const { rows } = await executor.query<{ fields: string }>(wrapped, params)
      return { rows: rows.map(({ fields }): Row => JSON.parse(fields)), rowCount: rows.length }
    },
  }
}

const REASONS_MAX = 100

/** Collects a `ChangeReport`. */
export class ChangeTally {
  changed = 0
  #skipped = 0
  readonly #reasons: ChangeReport['reasons'][number][] = []

  skip(item: Readonly<Record<'name' | 'tenant' | 'id', string>>, reason: string): void {
    this.#skipped += 1
    if (this.#reasons.length < REASONS_MAX)
      this.#reasons.push({ name: item.name, tenant: item.tenant || undefined, id: item.id, reason })
  }

  /** Counts an item as changed, unless there is a reason to skip it. */
  count(
    item: Readonly<Record<'name' | 'tenant' | 'id', string>>,
    reason: string | undefined,
  ): void {
    if (reason === undefined) this.changed += 1
    else this.skip(item, reason)
  }

  get isEmpty(): boolean {
    return this.changed + this.#skipped === 0
  }

  report(): ChangeReport {
    return { changed: this.changed, skipped: this.#skipped, reasons: this.#reasons }
  }
}
