/**
 * The operator's actions on one version of a projection: retry, rebuild and forget.
 */
import { auditStatement, type Operator } from '../../../core/db/audit.ts'
import type { Database, Transaction } from '../../../core/db/database.ts'
import type { Statement } from '../../../core/db/connection.ts'
import { sqlStateOf } from '../../../core/db/migrations/migration-errors.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { type ProjectionId, projectionLabel } from '../declarations/projection.ts'
import { assertNotMoving } from './buckets.ts'
import { lockForClearing } from './clearing-lock.ts'
import { retryParked } from './parked-streams.ts'
import { quoteTable } from './registration.ts'

/** The lock wait outlasts a batch. */
const STOP_TIMEOUTS = { timeoutMs: 30_000, lockTimeoutMs: 15_000 }
const CLEAR_TIMEOUTS = { timeoutMs: 3_600_000, lockTimeoutMs: 60_000 }

const UNKNOWN: Operator = { actor: 'unknown' }

/** Ends the backoff of a failing version and of its parked streams. Returns false if it is not failing. */
export async function retryProjection(
  database: Database,
  id: ProjectionId,
  operator: Operator = UNKNOWN,
): Promise<boolean> {
  return database.transaction({ timeoutMs: 5_000 }, async (tx) => {
    const text =
      'update hf.projection set retry_at = null where name = $1 and version = $2 and attempts > 0'
    const results = await tx.queryAll([{ text, params: [id.name, id.version] }, retryParked(id)])
    const isFailing = results.some(({ rowCount }) => rowCount > 0)
    if (isFailing) tx.beforeCommit(audit(operator, id, 'retry'))
    return isFailing
  })
}

/**
 * Deletes the rows of a version, so that running instances build it again from the first event.
 * Handlers do not read it in the meantime. If this is interrupted, call it again.
 *
 * @throws HF_USAGE if the version has no checkpoint, the role cannot delete its rows, or the shard
 *   takes part in a move; HF_DB_*
 */
export async function rebuildProjection(
  database: Database,
  id: ProjectionId,
  operator: Operator = UNKNOWN,
): Promise<void> {
  await clear(database, id, RESET, audit(operator, id, 'rebuild'))
}

/** Deletes the rows and the checkpoint of a version. @throws like `rebuildProjection` */
export async function forgetProjection(
  database: Database,
  id: ProjectionId,
  operator: Operator = UNKNOWN,
): Promise<void> {
  await clear(database, id, FORGET, audit(operator, id, 'forget'))
}

function audit(operator: Operator, id: ProjectionId, action: string): Statement {
  return auditStatement(operator, { kind: 'projection', name: projectionLabel(id), action })
}

const FORGET = 'delete from hf.projection where name = $1 and version = $2'

const RESET = `
  update hf.projection set state = 'building', applied_epoch = default, applied_snapshot = default,
    target_epoch = null, target_snapshot = null, next_seq = null
  where name = $1 and version = $2`

/** The first transaction stops all writers, so that appends need not wait for the deletion. */
async function clear(
  database: Database,
  id: ProjectionId,
  finish: string,
  entry: Statement,
): Promise<void> {
  const params = [id.name, id.version]
  await database.transaction(STOP_TIMEOUTS, async (tx) => {
    await assertNotMoving(tx, id)
    // This checks the privileges, so that a role without them changes nothing.
    await deleteRows(tx, id, 'false')
    // Waiting for a batch comes first, because appends queue behind the advisory lock.
    await tx.query(`${SELECT_ROW} for no key update`, params)
    await tx.queryAll([lockForClearing(id), { text: STOP, params }])
    tx.beforeCommit(entry)
  })
  await database.transaction(CLEAR_TIMEOUTS, async (tx) => {
    const locked = await tx.query(`${SELECT_ROW} and state = 'clearing' for no key update`, params)
    // A concurrent call has already finished.
    if (locked.rowCount === 0) return
    await deleteRows(tx, id, 'true')
    await tx.query(DELETE_POSITIONS, [projectionLabel(id)])
    await tx.query(finish, params)
  })
}

const SELECT_ROW = 'select tables from hf.projection where name = $1 and version = $2'

const STOP = `
  update hf.projection set state = 'clearing', generation = default,
    attempts = 0, crashes = 0, retry_at = null, last_error = null
  where name = $1 and version = $2`

const DELETE_POSITIONS = `
  with parked as (delete from hf.projection_parked where projection = $1)
  delete from hf.projection_position where projection = $1`

/** TRUNCATE would be faster, but a transaction with an older snapshot would see empty tables. */
async function deleteRows(tx: Transaction, id: ProjectionId, condition: string): Promise<void> {
  const label = projectionLabel(id)
  const [row] = (await tx.query<{ tables: string[] }>(SELECT_ROW, [id.name, id.version])).rows
  if (row === undefined)
    throw new HoldfastError('HF_USAGE', { detail: `no instance has started with ${label}` })
  const { rows } = await tx.query<{ name: string }>(
    'select name from unnest($1::text[]) as name where to_regclass(name) is not null',
    [row.tables.map(quoteTable)],
  )
  if (rows.length === 0) return
  // With this setting, a policy raises an error instead of hiding rows.
  await tx.query(`select set_config('row_security', 'off', true)`)
  // One statement deletes from all tables, so foreign keys between them hold.
  const deletes = rows.map(({ name }, n) => `t${n} as (delete from ${name} where ${condition})`)
  try {
    await tx.application.query(`with ${deletes.join(', ')} select`)
  } catch (cause) {
    if (!isHoldfastError(cause) || sqlStateOf(cause) !== '42501') throw cause
    throw new HoldfastError('HF_USAGE', {
      detail: `this database role cannot delete all rows of ${label}: ${cause.detail}`,
      fix: 'Run the command with the role that owns the tables. With FORCE ROW LEVEL SECURITY, the role needs BYPASSRLS.',
      cause,
    })
  }
}
