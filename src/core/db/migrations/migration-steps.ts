/**
 * Applies a migration that cannot run in one transaction, one step at a time.
 *
 * `hf.migration_progress` counts the file's completed statements. A step that can run in a
 * transaction commits together with that count. For a standalone statement, a process records a
 * claim, commits, runs the statement and then records the result.
 *
 * No lock is held while a standalone statement runs. A session lock does not work behind a pooler.
 * It would also deadlock: CREATE INDEX CONCURRENTLY waits for every older snapshot, including that
 * of a process that waits for the lock. Other processes poll instead, and find the statement in
 * `pg_stat_activity` by its claim. That also covers a statement that outlives its process.
 *
 * Invariants:
 *   transactional-steps-apply-once: A step in a transaction is applied exactly once, and a standalone statement at
 *     least once.
 *   only-absent-claims-are-taken: A claim is taken over only after its statement was absent for `ABSENT_POLLS_MAX`
 *     polls.
 *   only-valid-indexes-are-complete: An index build counts as complete only if the index is valid (`index-builds.ts`).
 *   completed-statements-are-immutable: Completed statements cannot be edited. The others can.
 */
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { Database, Transaction } from '../database.ts'
import { listIndexes, settleIndexBuild } from './index-builds.ts'
import { checksumOf, fileNameOf, type Migration } from './migration.ts'
import { isRefusedInTransaction, migrationFailedError, sqlStateOf } from './migration-errors.ts'
import { firstStatements, nextStep, RESUME_SETTING, type Step } from './migration-plan.ts'
import { limitLockWait, type LockPolicy, runScript } from './migration-script.ts'

/** Runs `work` in a transaction that holds the migration lock. */
export type WithLock = <T>(work: (tx: Transaction) => Promise<T>) => Promise<T>

/** What to do after the transaction of `advance` has committed. */
export type FollowUp = () => Promise<void>

interface StepOptions {
  readonly lockPolicy?: LockPolicy
  /** True if the migrations name the schema of each table, as Holdfast's own do. */
  readonly isQualified?: boolean
}

interface Progress {
  readonly done: number
  readonly checksum: string
  readonly claim: string | null
  /** With a claim, the standalone statement. Without one, the position at which the next step resumes. */
  readonly statement: string | null
  readonly indexes: readonly string[]
}

/** A standalone statement that this process has claimed. */
interface Claimed {
  readonly migration: Migration
  readonly step: Step
  readonly claim: string
  readonly indexes: readonly string[]
  /** True if an earlier attempt may have completed the statement. */
  readonly isRetry: boolean
}

/** An index on a large table takes hours to build. */
const STANDALONE_MS_MAX = 24 * 3_600_000

const POLL_MS = 250

/** Five seconds, which covers the round trips before and after the statement. */
const ABSENT_POLLS_MAX = 20

const UNDEFINED_OBJECT = '42704'

/** Returns true if some statements of the file may have been applied. */
export async function isPartlyApplied(tx: Transaction, migration: Migration): Promise<boolean> {
  return (await readProgress(tx, migration)) !== undefined
}

/** Runs the steps of migrations for one call of `migrate`. */
export class StepRunner {
  readonly #database: Database
  readonly #withLock: WithLock
  readonly #lockPolicy: LockPolicy
  readonly #isQualified: boolean
  #abandonedClaim: string | undefined

  constructor(
    database: Database,
    withLock: WithLock,
    { lockPolicy = limitLockWait, isQualified = false }: StepOptions = {},
  ) {
    this.#database = database
    this.#withLock = withLock
    this.#lockPolicy = lockPolicy
    this.#isQualified = isQualified
  }

  /**
   * Makes progress on the file, in a transaction that holds the migration lock. Returns `undefined`
   * if the file is complete. Otherwise, commit, call the result and then call this method again.
   */
  async advance(tx: Transaction, migration: Migration): Promise<FollowUp | undefined> {
    const progress = await readProgress(tx, migration)
    const { done = 0, claim = null, statement = null, indexes = [] } = progress ?? {}
    if (progress !== undefined && progress.checksum !== checksumOfFirst(migration, done))
      throw editedError(migration, done)
    if (claim !== null && claim !== this.#abandonedClaim && !this.#database.exclusive)
      return async () => this.#waitFor(claim, migration)
    if (claim === null && statement !== null) await tx.query(RESUME, [statement])
    const isBuilt =
      claim !== null &&
      statement !== null &&
      (await settleIndexBuild(tx, statement, indexes, this.#lockPolicy))
    const step = nextStep(migration, done)
    if (step === undefined) {
      await forgetProgress(tx, migration)
      return undefined
    }
    const isRetry = statement === step.sql
    const ran =
      isRetry && isBuilt ? {} : await runInTransaction(tx, migration, step, this.#lockPolicy)
    if (ran !== undefined) {
      const { position } = ran
      await saveProgress(tx, migration, position === undefined ? step.doneAfter : done, position)
      return async () => {}
    }
    const before = await listIndexes(tx, step.sql)
    await settleIndexBuild(tx, step.sql, before, this.#lockPolicy)
    const claimed = { migration, step, isRetry, indexes: await listIndexes(tx, step.sql) }
    await saveProgress(tx, migration, done)
    const params = [fileNameOf(migration), step.sql, claimed.indexes]
    const { rows } = await tx.query<{ claim: string }>(CLAIM, params)
    return async () => this.#runStandalone({ ...claimed, claim: rows[0]?.claim ?? '' })
  }

  async #runStandalone(claimed: Claimed): Promise<void> {
    const { migration, step, claim, indexes, isRetry } = claimed
    const tagged = { ...step, sql: `${tagOf(claim)}${step.sql}` }
    assert(this.#database.runStandalone !== undefined, 'the database runs standalone statements')
    let failure: HoldfastError | undefined
    try {
      await this.#database.runStandalone(tagged.sql, {
        timeoutMs: STANDALONE_MS_MAX,
        isQualified: this.#isQualified,
      })
    } catch (error) {
      const isDropped =
        isRetry && sqlStateOf(error) === UNDEFINED_OBJECT && /^drop\s/i.test(step.sql)
      if (!isDropped) failure = migrationFailedError(migration, error, tagged)
      // Without a response from the server, the statement may still be running.
      if (failure !== undefined && (failure.code !== 'HF_MIGRATION_FAILED' || !sqlStateOf(error)))
        throw failure
    }
    const recording = this.#withLock(async (tx) => {
      const progress = await readProgress(tx, migration)
      if (progress?.claim !== claim) return false
      if (failure !== undefined) await settleIndexBuild(tx, step.sql, indexes, this.#lockPolicy)
      await saveProgress(tx, migration, failure === undefined ? step.doneAfter : progress.done)
      return true
    })
    // If the cleanup fails, the claim stays and the next run cleans up.
    const isOwner = await (failure === undefined ? recording : recording.catch(() => true))
    if (failure !== undefined && isOwner) throw failure
  }

  /** Returns when the claim has ended or was abandoned. */
  async #waitFor(claim: string, migration: Migration): Promise<void> {
    let absentPolls = 0
    for (let waitedMs = 0; waitedMs < STANDALONE_MS_MAX; waitedMs += POLL_MS) {
      const { rows } = await this.#database.query<{ isRunning: boolean }>(
        POLL,
        [claim, tagOf(claim)],
        { timeoutMs: STANDALONE_MS_MAX - waitedMs },
      )
      if (rows[0] === undefined) return
      absentPolls = rows[0].isRunning ? 0 : absentPolls + 1
      if (absentPolls < ABSENT_POLLS_MAX) continue
      this.#abandonedClaim = claim
      return
    }
    throw new HoldfastError('HF_DB_TIMEOUT', {
      detail: `another process has been running a statement of ${fileNameOf(migration)} for 24 hours`,
      fix: 'Find that statement in `pg_stat_activity`. Let it finish or cancel it, and start again.',
    })
  }
}

/** Returns `undefined`, without any effect, if the step has to run outside a transaction. */
async function runInTransaction(
  tx: Transaction,
  migration: Migration,
  step: Step,
  lockPolicy: LockPolicy,
): Promise<{ readonly position?: string | undefined } | undefined> {
  if (step.mode === 'standalone') return undefined
  try {
    return await tx.savepoint(async () => {
      const position = await runScript(tx, migration, step, lockPolicy)
      return { keep: true, value: { position } }
    })
  } catch (error) {
    if (step.mode === 'either' && isRefusedInTransaction(error)) return undefined
    throw error
  }
}

function tagOf(claim: string): string {
  return `/* holdfast migration ${claim} */ `
}

function checksumOfFirst(migration: Migration, count: number): string {
  return checksumOf({ sql: firstStatements(migration, count) })
}

async function readProgress(tx: Transaction, migration: Migration): Promise<Progress | undefined> {
  const { rows } = await tx.query<Progress>(
    'select done, checksum, claim, statement, indexes from hf.migration_progress where file = $1',
    [fileNameOf(migration)],
  )
  return rows[0]
}

/** Also ends the claim. */
async function saveProgress(
  tx: Transaction,
  migration: Migration,
  done: number,
  position?: string,
): Promise<void> {
  await tx.query(
    `insert into hf.migration_progress (file, done, checksum, statement) values ($1, $2, $3, $4)
     on conflict (file) do update set done = $2, checksum = $3, claim = null, statement = $4`,
    [fileNameOf(migration), done, checksumOfFirst(migration, done), position ?? null],
  )
}

/** Deletes the record of the file's completed statements. */
export async function forgetProgress(tx: Transaction, migration: Migration): Promise<void> {
  await tx.query('delete from hf.migration_progress where file = $1', [fileNameOf(migration)])
}

function editedError(migration: Migration, done: number): HoldfastError {
  return new HoldfastError('HF_MIGRATION_CHANGED', {
    detail: `the first ${done} statement(s) of ${fileNameOf(migration)} are already applied, but their text has changed`,
    fix: 'Restore those statements. Only the statements after them can still be edited.',
  })
}

const RESUME = `select set_config('${RESUME_SETTING}', $1, true) as position`

const CLAIM = `
  update hf.migration_progress set claim = gen_random_uuid()::text, statement = $2, indexes = $3
  where file = $1 returning claim`

// The statements of another role are hidden, but not the fact that it builds an index.
const POLL = `
  select pg_sleep(${POLL_MS / 1_000})::text, exists (
      select 1 from pg_stat_activity
      where datname = current_database() and (
        (state = 'active' and starts_with(query, $2))
        or (state is distinct from 'active' and pid in (select pid from pg_stat_progress_create_index)))
    ) as "isRunning"
  from hf.migration_progress where claim = $1`
