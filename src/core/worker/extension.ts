/**
 * The interface through which anything above the core takes part in a worker: a service, and each of its extensions.
 * It is internal. `R` is the runtime that the worker was created with.
 */
import type { Runtime } from '../runtime/runtime.ts'
import type { TableSet } from '../runtime/table-set.ts'
import type { Hooks } from '../runtime/handler-hooks.ts'
import type { MigrateResult } from '../schema/migrate.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'

/** Something that is attached to a worker. */
export interface Extension<R extends Runtime = Runtime> {
  /** Its own tables. They are created if `isUsed`, and migrated whenever they exist. */
  readonly tables?: { readonly set: TableSet; readonly isUsed: boolean }
  /** Called once, when the worker is created. It must do no I/O. */
  attach(runtime: R): AttachedExtension<R>
}

/**
 * An extension on one database. If it has tables, the members from `afterMigrations` to `measure` are called only if
 * those exist, which includes a release that no longer uses the extension.
 */
export interface AttachedExtension<R extends Runtime = Runtime> {
  readonly hooks?: Hooks<R> | undefined
  /** An error in any of these three prevents the start. */
  beforeMigrations?(): Promise<void>
  afterMigrations?(migrated: MigrateResult): Promise<void>
  beforeStart?(): Promise<void>
  /** The worker verifies, starts and stops them with its own. */
  createLoops?(): readonly BackgroundWorker[]
  /** Returns its fields of the database's snapshot. @throws HF_DB_* after at most `timeoutMs`. */
  measure?(timeoutMs: number): Promise<object>
  /** Runs before the database is closed. */
  close?(): Promise<void>
}
