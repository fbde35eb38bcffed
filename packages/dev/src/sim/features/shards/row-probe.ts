/**
 * Finds out whether a statement depends on rows outside one bucket.
 *
 * The text of a statement does not show which rows it uses, and the rows that PostgreSQL visits
 * depend on the plan. The probe therefore compares outcomes. It runs the statement as it is, and
 * again after deleting the rows of all other buckets, each time in a savepoint that it rolls back.
 * This also covers views, functions, triggers, foreign keys and unique indexes.
 *
 * Invariants:
 *   probe-leaves-no-change: A probe leaves no change behind: no rows, locks, settings or sequence values.
 *   reported-dependencies-are-proven: A dependency is reported only if the statement is repeatable, and its outcome
 *     changes when nothing but rows of other buckets is removed.
 *   blocked-probe-has-no-result: A probe that meets another transaction's lock has no result.
 *
 * Row-level security and triggers were rejected (ADR 0063).
 */
import { type BucketTable, isError } from 'holdfast/internal'
import { execute, type QueryRunner, WOULD_BLOCK } from '../../database/execute.ts'
import { readSequenceValues, rewindSequences } from '../../database/sequences.ts'
import type { StatementContext } from '../../database/transaction-state.ts'
import type { Query } from '../../database/postgres.ts'

/** The SQLSTATE classes of conflicts with other transactions, which say nothing about the rows. */
const CONFLICT = /^(?:40|55|57)/

/** The open transaction in which a probe runs. */
export interface ProbeScope {
  readonly run: QueryRunner
  /** The service's own sharded tables. */
  readonly tables: readonly BucketTable[]
  /** The bucket that the transaction may use. */
  readonly bucket: number
  /** The role of the handler's statements, which row-level security may restrict. */
  readonly role: string
}

/** A statement, with the clock and the randomness that it must see each time. */
export interface ProbedStatement {
  readonly query: Query
  readonly context: StatementContext
  readonly mayWrite: boolean
}

/** Returns the tables that have rows of other buckets. */
export function findTablesWithForeignRows(scope: ProbeScope): readonly BucketTable[] {
  const tests = scope.tables.map(
    (table) => `exists (select from ${table.name} where ${isForeign(table)})::text`,
  )
  const [row] = runAsOwner(scope, `select array[${tests.join(', ')}] as found`)
  const found = row?.['found']
  return scope.tables.filter((_, index) => Array.isArray(found) && found[index] === 'true')
}

/**
 * Returns those of the `candidates` on whose foreign rows the statement's outcome depends. The
 * transaction must allow writes.
 */
export function findReadTables(
  scope: ProbeScope,
  statement: ProbedStatement,
  candidates: readonly BucketTable[],
): readonly BucketTable[] {
  const outcomeWithout = (hidden: readonly BucketTable[]): string | undefined =>
    describeOutcome(scope, statement, hidden)
  const whole = outcomeWithout([])
  const isAffectedBy = (hidden: readonly BucketTable[]): boolean =>
    (outcomeWithout(hidden) ?? whole) !== whole
  if (whole === undefined || !isAffectedBy(candidates) || outcomeWithout([]) !== whole) return []
  const tables = candidates.filter((table) => isAffectedBy([table]))
  return tables.length > 0 ? tables : candidates
}

/** Describes what the statement returns and writes, or returns `undefined` after a conflict. */
function describeOutcome(
  scope: ProbeScope,
  { query, context, mayWrite }: ProbedStatement,
  hidden: readonly BucketTable[],
): string | undefined {
  const { run } = scope
  const sequences = mayWrite ? readSequenceValues(run) : []
  run({ text: 'savepoint hf_probe', params: undefined })
  try {
    if (!tryHide(scope, hidden)) return undefined
    const outcome = execute(run, query, context)
    if ('error' in outcome) return describeError(outcome.error)
    // Without ORDER BY, the order of rows means nothing.
    const rows = outcome.result.rows.map((row) => JSON.stringify(row)).toSorted()
    return JSON.stringify([outcome.result.rowCount, rows, mayWrite && readOwnRows(scope)])
  } finally {
    run({ text: 'rollback to savepoint hf_probe; release savepoint hf_probe', params: undefined })
    rewindSequences(run, sequences)
  }
}

function describeError(error: unknown): string | undefined {
  const code = isError(error) && 'code' in error ? String(error.code) : ''
  return error === WOULD_BLOCK || CONFLICT.test(code) ? undefined : `error ${code}`
}

/** Deletes foreign rows without firing triggers or foreign keys. Locked rows stay. */
function tryHide(scope: ProbeScope, tables: readonly BucketTable[]): boolean {
  if (tables.length === 0) return true
  const set = (text: string): unknown => runAsOwner(scope, `set local ${text}`, [])
  try {
    set('session_replication_role = replica')
    for (const table of tables) {
      const unlocked = `select tableoid, ctid from ${table.name} where ${isForeign(table)} for update skip locked`
      runAsOwner(scope, `delete from ${table.name} where (tableoid, ctid) in (${unlocked})`)
    }
    set('session_replication_role = origin')
    return true
  } catch (error) {
    if (describeError(error) === undefined) return false
    throw error
  }
}

function readOwnRows(scope: ProbeScope): unknown {
  const contents = scope.tables.map(
    (table) =>
      `(select string_agg(own.*::text, '' order by own.*::text) from ${table.name} as own where not (${isForeign(table)}))`,
  )
  return runAsOwner(scope, `select array[${contents.join(', ')}] as contents`)
}

function isForeign({ bucket }: BucketTable): string {
  return `${bucket} <> $1::int`
}

/** Runs a statement as the superuser, to which row-level security does not apply. */
function runAsOwner(
  { run, role, bucket }: ProbeScope,
  text: string,
  params: readonly unknown[] = [bucket],
): readonly Record<string, unknown>[] {
  const setRole = (name: string): void => {
    if (role !== 'none') run({ text: `select set_config('role', $1, true)`, params: [name] })
  }
  setRole('none')
  const { rows } = run({ text, params })
  setRole(role)
  return rows
}
