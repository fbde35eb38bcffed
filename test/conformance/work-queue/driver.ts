/**
 * What the suites of the work queue need from a kind of work. Each driver is listed in `kinds.ts`.
 */
import type { Duration } from '../../../src/core/base/time/duration.ts'
import type { Database } from '../../../src/core/db/database.ts'
import type { Executor } from '../../../src/core/db/connection.ts'
import type { Service } from '../../../src/services/model/service.ts'
import type { QueueOptions } from '../../../src/core/model/work-queue.ts'

/** The user who enqueues an item. */
export interface User {
  readonly id: string
  readonly tenant?: string
}

/** An item to enqueue. Tests identify it by its label. */
export interface Item {
  readonly label: string
  readonly key?: string
  readonly priority?: number
  readonly delay?: Duration | Date
  readonly uniqueKey?: string
}

/** What the function of an item receives. */
export interface Attempt {
  readonly label: string
  readonly checkpoint: string | undefined
  readonly useSignal: () => AbortSignal
  readonly saveCheckpoint: (value: string) => Promise<unknown>
}

/** How the function of an item ends. An error is thrown, and `commit` runs in the last transaction. */
export type Ending =
  | 'done'
  | 'unstorable'
  | Error
  | { readonly retryAfter: Duration }
  | { readonly commit: (tx: Executor) => Promise<unknown> }

/** The declaration of the items with one name. */
export interface Work extends QueueOptions {
  readonly timeout?: Duration
  readonly version?: number
  readonly upcast?: Readonly<Record<number, (old: unknown) => unknown>>
  /** The label of an item whose input this release cannot read. */
  readonly unreadable?: string
  readonly run: (attempt: Attempt) => Ending | Promise<Ending>
  readonly onFailed?: (tx: Executor, label: string, error: string) => Promise<void>
}

/** A kind of work. Unless a name is given, its functions apply to the name `main`. */
export interface Driver {
  readonly name: string
  /** Its table in Holdfast's schema. */
  readonly table: string
  readonly overrideTarget: string
  /**
   * False without unique keys, checkpoints, `retryAfter`, a rate of its own, a priority that outlasts a failure, and a
   * retry after the end.
   */
  readonly hasJobFeatures: boolean
  /** Selects the `status`, `failures` and `error` of an item. */
  readonly columnsSql: string
  /** Declares a service that has the work under the names `main` and `other`. */
  declare(work: Work): Service
  /** Returns the IDs. Either all items have a key or none has. */
  enqueue(tx: Executor, items: readonly Item[], user?: User, name?: 'other'): Promise<string[]>
  cancel(tx: Executor, id: string, user?: User): Promise<unknown>
  /** The variables of the workers. */
  readonly environment?: Readonly<Record<string, string>> | undefined
  /** Retries one item, or all, as an operator. */
  retry(database: Database, id?: string): Promise<unknown>
}
