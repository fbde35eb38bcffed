/**
 * Applies Holdfast's own migrations while the previous version uses the tables (ADR 0098).
 *
 * A statement that waits for a table lock makes all later statements on that table wait too. A
 * migration therefore gives up quickly, pauses and tries again.
 *
 * Invariants:
 *   migration-lock-wait-is-bounded: Traffic waits behind a waiting migration for at most `LOCK_WAIT_MS` per table and
 *     attempt.
 *   pause-holds-the-migration-lock: The pause holds the migration lock, so more starting instances do not mean more
 *     attempts.
 *   upgrades-commit-one-by-one: Each migration of existing tables commits alone, so that their locks do not add up.
 *   first-tables-commit-together: The first tables of the core or of a feature commit together with their later
 *     migrations.
 *   functions-ignore-caller-search-path: No function that a migration has created depends on its caller's search path.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Database, Transaction } from '../db/database.ts'
import { manualUpgradeError, qualify } from '../db/framework-schema.ts'
import { type PendingMigration, readStatus, skipsVersion } from './framework-migrations.ts'
import { sqlStateOf } from '../db/migrations/migration-errors.ts'
import { atomicScriptOf, RESUME_SETTING } from '../db/migrations/migration-plan.ts'
import { limitLockWait, runScript } from '../db/migrations/migration-script.ts'
import { type FollowUp, StepRunner, type WithLock } from '../db/migrations/migration-steps.ts'
import { recordApplied } from '../db/migrations/migration-table.ts'
import { type FeatureTables, fileNameOf } from '../db/migrations/migration.ts'
import { SCHEMA_OID_SQL } from '../db/migrations/schema-manifest.ts'

const LOCK_WAIT_MS = 250
const PAUSE_MS = 2_000
const ATTEMPTS_MAX = 30

const LOCK_NOT_AVAILABLE = '55P03'

/**
 * Another role could put a function on the caller's path that fits better than a built-in one
 * (functions-ignore-caller-search-path). A body in standard SQL needs no setting, because its names are resolved when
 * it is created.
 */
const FIX_SEARCH_PATHS = `
  do $$
  declare
    unfixed regprocedure;
  begin
    for unfixed in
      select oid
      from pg_proc
      where pronamespace = ${SCHEMA_OID_SQL}
        and prosqlbody is null
        and pg_has_role(proowner, 'usage')
        and not exists (select from unnest(proconfig) as setting where setting like 'search_path=%')
    loop
      execute format('alter function %s set search_path = pg_catalog, pg_temp', unfixed);
    end loop;
  end $$`

/** Applies Holdfast's migrations for one call of `migrate`. */
export class FrameworkUpgrade {
  readonly #withLock: WithLock
  readonly #steps: StepRunner
  readonly #applied: string[] = []
  readonly #attemptsMax: number
  /** The attempts at the current step that have found its tables or rows locked. */
  #failedAttempts = 0

  constructor(database: Database, withLock: WithLock, timeoutMs: number) {
    this.#withLock = withLock
    this.#steps = new StepRunner(database, withLock, {
      lockPolicy: yieldToTraffic,
      isQualified: true,
    })
    this.#attemptsMax = Math.min(ATTEMPTS_MAX, timeoutMs / PAUSE_MS)
  }

  /** Returns the file names of the migrations that it applied, and of those of a newer version. */
  async run(
    features: readonly FeatureTables[],
    maySkipVersions: boolean,
  ): Promise<Record<'applied' | 'newer', readonly string[]>> {
    for (;;) {
      const { followUp, newer } = await this.#withLock(async (tx) => {
        const status = await readStatus(tx, features)
        if (!maySkipVersions && skipsVersion(status.pending)) throw manualUpgradeError()
        return { followUp: await this.#advance(tx, status.pending), newer: status.newer }
      })
      if (followUp === undefined) return { applied: this.#applied, newer }
      await followUp()
    }
  }

  /** Returns `undefined` if no migration is left. */
  async #advance(
    tx: Transaction,
    pending: readonly PendingMigration[],
  ): Promise<FollowUp | undefined> {
    for (const each of pending) {
      if (each.hasTables) return this.#attempt(tx, each)
      // The tables are empty and no other transaction can see them yet, so no steps are needed.
      const sql = each.migration.sql.replaceAll(/(?<=index) concurrently|\b(?:begin|commit);/g, '')
      await runScript(tx, each.migration, qualify(sql, tx.schema))
      await this.#record(tx, each)
    }
    if (pending.length > 0) await tx.script(qualify(FIX_SEARCH_PATHS, tx.schema))
    return undefined
  }

  async #attempt(tx: Transaction, pending: PendingMigration): Promise<FollowUp> {
    try {
      const followUp = await tx.savepoint(async () => ({
        keep: true,
        value: await this.#runNextStep(tx, pending),
      }))
      this.#failedAttempts = 0
      if (followUp !== undefined) return followUp
      await this.#record(tx, pending)
      await tx.script(qualify(FIX_SEARCH_PATHS, tx.schema))
    } catch (error) {
      if (sqlStateOf(error) !== LOCK_NOT_AVAILABLE) throw error
      this.#failedAttempts += 1
      if (this.#failedAttempts >= this.#attemptsMax) throw tablesBusyError(pending, error)
      await tx.query(`select pg_sleep(${PAUSE_MS / 1_000})::text`)
    }
    return async () => {}
  }

  /** Returns `undefined` if the migration is complete. */
  async #runNextStep(tx: Transaction, pending: PendingMigration): Promise<FollowUp | undefined> {
    const sql = qualify(pending.migration.sql, tx.schema)
    // The path keeps its progress apart from that of a service's file with the same name.
    const migration = { ...pending.migration, sql, path: pathOf(pending) }
    const script = atomicScriptOf(migration)
    if (script === undefined) return this.#steps.advance(tx, migration)
    await runScript(tx, migration, script, yieldToTraffic)
    return undefined
  }

  async #record(tx: Transaction, { scope, migration }: PendingMigration): Promise<void> {
    await recordApplied(tx, scope, migration)
    tx.afterCommit(() => this.#applied.push(fileNameOf(migration)))
  }
}

/**
 * Autovacuum gives way only to a statement that has waited for `deadlock_timeout`, which is longer
 * than `LOCK_WAIT_MS`. So this first takes the lock that excludes autovacuum, but no read or write.
 */
function yieldToTraffic(sql: string): string {
  // A conversion locks only rows, and its many batches would keep canceling autovacuum.
  if (sql.includes(RESUME_SETTING)) return `set local lock_timeout = ${LOCK_WAIT_MS}`
  const names = [...new Set(sql.match(/\bhf\w*\.\w+/g))].join()
  return `${limitLockWait()};
    do $$ declare named regclass; begin
      for named in select oid from pg_class where relkind = 'r'
        and oid in (select to_regclass(name) from unnest('{${names}}'::text[]) as name)
      loop execute format('lock table %s in share update exclusive mode', named); end loop;
    end $$;
    set local lock_timeout = ${LOCK_WAIT_MS}`
}

function pathOf({ scope, migration }: PendingMigration): string {
  return `${scope}/${fileNameOf(migration)}`
}

function tablesBusyError(pending: PendingMigration, cause: unknown): HoldfastError {
  return new HoldfastError('HF_MIGRATION_FAILED', {
    detail: `Holdfast's migration ${pathOf(pending)} could not lock its tables, because other transactions kept using them for more than ${LOCK_WAIT_MS} ms`,
    data: { file: pathOf(pending), sqlState: LOCK_NOT_AVAILABLE },
    fix: 'Nothing is lost. Find the long transactions, such as that of pg_dump, in pg_stat_activity, and run `holdfast migrate` when they have ended (docs/library/upgrades.md).',
    cause,
  })
}
