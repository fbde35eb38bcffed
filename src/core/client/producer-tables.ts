/**
 * Creates or migrates Holdfast's tables for a client that may be deployed before the first worker (ADR 0121).
 *
 * The check runs in the caller's own transaction, so a client whose tables are current needs no other connection.
 *
 * Invariants:
 *   client-migrates-like-a-worker: A client migrates as a worker does, under the same locks, but records no worker and
 *     no release.
 *   client-migrates-only-its-schema: It creates and changes tables only in the schema of its own connections.
 *   transaction-migration-wait-is-bounded: A transaction of the application waits for a migration for at most
 *     `WAIT_MS`, because a concurrent index build may be waiting for that transaction.
 *   only-successful-checks-are-remembered: Only success is remembered.
 *   client-requires-atomic-commit: Like a worker, a client refuses a database in which a write could commit apart from
 *     Holdfast's (`atomic-commit.ts`). On Citus, the tables count as current only if every write to them commits in two
 *     phases.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { nodeClock, nodeTimers } from '../base/world/node.ts'
import { compareFramework } from '../schema/framework-migrations.ts'
import type { FeatureTables } from '../db/migrations/migration.ts'
import type { Database } from '../db/database.ts'
import type { Executor } from '../db/connection.ts'
import {
  commitsInTwoPhases,
  findNonAtomicWrites,
  mayHaveNonAtomicWrites,
} from '../db/atomic-commit.ts'
import { FIRST_SCHEMA_SQL, qualify } from '../db/framework-schema.ts'
import { type Candidate, twoEnvironmentsError } from '../db/schema-choice.ts'
import { findSchema, locateSchema } from '../db/schema-lookup.ts'
import { migrate } from '../schema/migrate.ts'
import { readApplied } from '../db/migrations/migration-table.ts'
import { recoverFromRestore } from '../db/restore.ts'
import { IS_COPY_SQL } from '../db/tables/copies.ts'
import { WORKER } from '../model/worker-name.ts'
import type { Subject } from './client-backend.ts'
import { hasCitus } from '../db/distribution.ts'
import { selectTables } from '../runtime/table-set.ts'
import { WORK_TABLES, WORKFLOW_TABLES } from '../workflows/table-set.ts'
import { JOB_TABLES } from '../jobs/table-set.ts'

const WAIT_MS = 10_000

/** For this long after a migration, each call checks, because its snapshot may be too old to find the tables. */
const OLD_SNAPSHOTS_MS = 5_000

/** Tells the tables of two databases apart. Unlike a query of the catalog, it does not depend on the snapshot. */
const IDENTIFY = `select current_database() || '/' || to_regclass('hf.migration')::oid::text as id`

/**
 * At REPEATABLE READ, a session learns of new tables only when it takes a lock that it does not have yet. No
 * application is likely to have locked this catalog.
 */
const REFRESH_CATALOG = 'select 1 as found from pg_catalog.pg_ts_template limit 0'

const IS_READABLE = `select 1 as found where has_table_privilege('hf.migration', 'select')`

const MAY_READ_RESTORE = `select 1 as found where has_table_privilege('hf.restore', 'select')`

const IS_COPY = `select 1 as found from hf.restore where ${IS_COPY_SQL}`

const SELECT_FIRST_SCHEMA = `select ${FIRST_SCHEMA_SQL} as name`

/** The tables that a client has migrated. */
interface Migrated {
  readonly schema: string
  readonly id: string | undefined
}

/** Whose connections a call uses. */
type Connections = 'own' | 'application'

/** Runs a function on the client's own database. */
type WithDatabase = <T>(work: (database: Database) => Promise<T>) => Promise<T>

/** The state of the tables, as one client knows it. */
export class ProducerTables {
  readonly #withDatabase: WithDatabase
  /** The kinds of work whose tables are current in the application's transactions. */
  readonly #current = new Set<string>()
  readonly #migrating = new Map<string, Promise<Migrated | undefined>>()
  readonly #ownChecked = new Set<string>()
  readonly #ownChecks = new Map<string, Promise<unknown>>()
  readonly #verified = new Set<Connections>()
  #migratedMs = -Infinity
  #isOnCitus: boolean | undefined

  constructor(withDatabase: WithDatabase) {
    this.#withDatabase = withDatabase
  }

  /** True if `prepare` has nothing to do. A service creates its own tables. */
  isCurrent({ service, job }: Subject): boolean {
    return service !== undefined || this.#current.has(kindOf(job))
  }

  /** Like `prepare`, for the client's own connections. A burst of calls shares one check. */
  async prepareOwn(subject: Subject, executor: Executor): Promise<void> {
    const kind = kindOf(subject.job)
    if (subject.service !== undefined || this.#ownChecked.has(kind)) return
    const key = subject.job?.name ?? ''
    const checking =
      this.#ownChecks.get(key) ??
      this.#check(subject.job, executor, (migrating) => migrating)
        .then(() => this.verify(executor, 'own'))
        .finally(() => this.#ownChecks.delete(key))
    this.#ownChecks.set(key, checking)
    await checking
    this.#ownChecked.add(kind)
  }

  /**
   * Makes the tables usable through `executor`, and returns the executor for the caller's statements.
   *
   * @throws HF_CONFIG_INVALID, HF_MIGRATION_*, HF_DB_* (effect none)
   */
  async prepare({ job }: Subject, executor: Executor): Promise<Executor> {
    if (executor['~schema'] !== undefined) return executor
    const migrated = await this.#check(job, executor, withinWait)
    await this.verify(executor, 'application')
    if (migrated === undefined) {
      const isRecent = nodeClock.monotonicMs() - this.#migratedMs < OLD_SNAPSHOTS_MS
      if (!isRecent) this.#current.add(kindOf(job))
      return executor
    }
    await executor.query(REFRESH_CATALOG, [])
    if ((await identify(inSchema(executor, migrated.schema))) !== migrated.id)
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: "the transaction is not on the client's database, and lacks Holdfast's tables",
        fix: 'Give `connect` the `pool` or the DATABASE_URL of the database that the transaction uses.',
      })
    // A lookup might not find the tables with this transaction's snapshot.
    return { '~schema': migrated.schema, query: (text, params) => executor.query(text, params) }
  }

  /**
   * Implements `client-requires-atomic-commit`, and returns `executor`.
   * @throws HF_CONFIG_INVALID, HF_DB_* (effect none)
   */
  async verify(executor: Executor, connections: Connections): Promise<Executor> {
    if (this.#verified.has(connections)) return executor
    if (await mayHaveNonAtomicWrites(executor)) {
      const refusal = await this.#withDatabase((database) =>
        database.transaction({ timeoutMs: WAIT_MS, readOnly: true }, (tx) =>
          findNonAtomicWrites(tx, 'connect', database.awaitCommits !== undefined),
        ),
      )
      if (refusal !== undefined) throw refusal
    }
    this.#verified.add(connections)
    return executor
  }

  /** Asks the database only once. */
  async hasCitus(executor: Executor): Promise<boolean> {
    return (this.#isOnCitus ??= await hasCitus(executor))
  }

  /** Returns `undefined` if there was nothing to migrate. */
  async #check(
    job: Subject['job'],
    executor: Executor,
    wait: (migrating: Promise<Migrated | undefined>) => Promise<Migrated | undefined>,
  ): Promise<Migrated | undefined> {
    const found = await locateSchema(executor)
    const running = this.#migrating.get(migrationKeyOf(job, found))
    if (running !== undefined) return wait(running)
    const isCurrent =
      found.isUsable &&
      (await isMigrated(inSchema(executor, found.schema), job)) &&
      (!(await this.hasCitus(executor)) || (await commitsInTwoPhases(executor)))
    if (isCurrent && (await isUncheckedCopy(inSchema(executor, found.schema))))
      await withinWait(this.#withDatabase(checkCopy)).catch(() => undefined)
    if (isCurrent) return undefined
    return wait(this.#migrating.get(migrationKeyOf(job, found)) ?? this.#migrate(job, found))
  }

  #migrate(job: Subject['job'], found: Candidate): Promise<Migrated | undefined> {
    const key = migrationKeyOf(job, found)
    const migrating = this.#withDatabase(async (database) => {
      const schema = await database.transaction({ timeoutMs: 30_000 }, async (tx) => tx.schema)
      if (schema !== found.schema) {
        if (found.isUsable) return undefined
        const { rows } = await database.query<{ name: string | null }>(SELECT_FIRST_SCHEMA)
        throw twoEnvironmentsError(found.name, rows[0]?.name ?? 'public')
      }
      if (database.isServer === true) {
        // A client whose tables are current does not load this module.
        const { claimSchema } = await import('../db/schema-owner.ts')
        // With the name on record, a service cannot start in another schema and leave the work behind.
        await claimSchema(database, WORKER, { jobs: job?.name ? [job] : [], isClient: true })
      }
      await migrate(database, [], { features: tablesFor(job) })
      if (await isUncheckedCopy(database)) await checkCopy(database).catch(() => undefined)
      this.#migratedMs = nodeClock.monotonicMs()
      return { schema, id: await identify(database) }
    }).finally(() => this.#migrating.delete(key))
    this.#migrating.set(key, migrating)
    return migrating
  }
}

function kindOf(job: Subject['job']): string {
  return job === undefined ? 'core' : job.workflow === undefined ? 'jobs' : 'workflows'
}

function migrationKeyOf(job: Subject['job'], { schema }: Candidate): string {
  return `${kindOf(job)} ${schema}`
}

function tablesFor(job: Subject['job']): readonly FeatureTables[] {
  if (job === undefined) return selectTables(WORK_TABLES, [])
  return selectTables(WORK_TABLES, [job.workflow === undefined ? JOB_TABLES : WORKFLOW_TABLES])
}

/** A role that may not read the record of migrations could not apply any. */
async function isMigrated(executor: Executor, job: Subject['job']): Promise<boolean> {
  if ((await executor.query(IS_READABLE, [])).rows.length === 0) return true
  return compareFramework(await readApplied(executor), tablesFor(job)).pending.length === 0
}

/** Holds the work of a copy before this client adds its own. If that fails, the first worker holds both. */
async function checkCopy(database: Database): Promise<void> {
  if (database.isServer === true) await recoverFromRestore(database)
}

async function isUncheckedCopy(executor: Executor): Promise<boolean> {
  for (const text of [MAY_READ_RESTORE, IS_COPY])
    if ((await executor.query(text, [])).rows.length === 0) return false
  return true
}

function inSchema(executor: Executor, schema: string): Executor {
  return { query: (text, params) => executor.query(qualify(text, schema), params) }
}

async function identify(executor: Executor): Promise<string | undefined> {
  return (await executor.query<{ id: string }>(IDENTIFY, [])).rows[0]?.id
}

/** See `transaction-migration-wait-is-bounded`. The migration continues. */
async function withinWait<T>(migrating: Promise<T>): Promise<T> {
  const { promise: expired, reject } = Promise.withResolvers<never>()
  const cancel = nodeTimers.after(WAIT_MS, () =>
    reject(
      new HoldfastError('HF_DB_LOCK_TIMEOUT', {
        detail: `Holdfast's tables are still being migrated after ${WAIT_MS} ms, which may be waiting for this transaction`,
        fix: 'Roll back and try again. To avoid the wait, run `holdfast migrate` before a deploy that upgrades Holdfast.',
      }),
    ),
  )
  return Promise.race([migrating, expired]).finally(cancel)
}

/** On Citus, waits until the workers have finished all earlier commits, unless the subject's service is not distributed. */
export async function awaitCommitsOf({ service }: Subject, executor: Executor): Promise<void> {
  const tables = inSchema(executor, await findSchema(executor, service))
  const { rows } = await tables.query(
    `select 1 as found where to_regproc('hf.await_commits') is not null`,
    [],
  )
  if (rows.length > 0) await tables.query('select 1 as done from hf.await_commits()', [])
}
