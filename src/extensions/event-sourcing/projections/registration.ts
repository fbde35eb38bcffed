/**
 * The startup step of projections: creates the checkpoint of a new version.
 *
 * Invariant:
 *   versions-own-their-tables: A version starts on empty tables that no other version has, and its streams, tables and
 *     mode never change. Otherwise events would be applied twice or not at all.
 */
import type { Database, Transaction } from '../../../core/db/database.ts'
import { IS_MOVING_SQL } from '../../../core/db/tables/buckets.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { type Projection, type ProjectionId, projectionLabel } from '../declarations/projection.ts'
import { PREVENT_JOINING } from './buckets.ts'
import { retryParked } from './parked-streams.ts'

const TIMEOUTS = { timeoutMs: 60_000, lockTimeoutMs: 60_000 }

/** Quotes a table's name, which `projection` has validated. */
export function quoteTable(table: string): string {
  return table
    .split('.')
    .map((part) => `"${part.replaceAll('"', '""')}"`)
    .join('.')
}

interface Registered {
  readonly streams: readonly string[]
  readonly tables: readonly string[]
  readonly isInline: boolean
  readonly isFailing: boolean
}

/**
 * Creates the checkpoint of a version, or checks the existing one. A failing version or stream is retried at
 * once, because this release may contain the fix.
 *
 * @throws HF_PROJECTION_RELEASE_REFUSED (effect none)
 */
export async function registerProjection(
  database: Database,
  projection: Projection,
): Promise<void> {
  const { name, version, tables, mode } = projection
  const streams = projection.streams.map((each) => each.name).toSorted()
  await database.transaction(TIMEOUTS, async (tx) => {
    const params = [name, version, streams, tables, mode === 'inline']
    const [, inserted] = await tx.queryAll([PREVENT_JOINING, { text: INSERT, params }])
    if (inserted?.rowCount === 1) return verifyTables(tx, projection)
    const [stored] = (await tx.query<Registered>(SELECT, [name, version])).rows
    if (stored === undefined) return undefined
    if (stored.streams.join() !== streams.join() || stored.isInline !== (mode === 'inline')) {
      const before = `${stored.isInline ? 'inline' : 'async'} from ${stored.streams.join(', ')}`
      throw refusal(projection, `was built ${before}, and its mode or streams have changed`)
    }
    if (stored.tables.toSorted().join() !== tables.toSorted().join()) {
      const before = `the tables ${stored.tables.join(', ')}`
      throw refusal(projection, `was built with ${before}, and its tables have changed`)
    }
    if (stored.isFailing) await tx.query(END_BACKOFF, [name, version])
    tx.beforeCommit(retryParked(projection))
    return undefined
  })
}

// A version that has no events to catch up on is live from the start. Its checkpoint is then the
// present, because a first pass would apply the events of buckets that arrive later (only-builds-read-foreign-events).
const INSERT = `
  insert into hf.projection (name, version, streams, tables, is_inline, state, applied_epoch, applied_snapshot)
  select $1, $2, $3, $4, $5, case when must_build then 'building' else 'live' end,
    case when must_build then -1 else hf.current_epoch() end,
    case when must_build then '1:1:' else pg_current_snapshot() end
  from (select exists (select from hf.stream where stream = any($3::text[]) and version > 0)
    or ${IS_MOVING_SQL} as must_build) as history
  where not exists (select from hf.projection where name = $1 and version = $2)
  on conflict do nothing`

const SELECT = `
  select streams, tables, is_inline as "isInline", retry_at is not null as "isFailing"
  from hf.projection where name = $1 and version = $2`

const END_BACKOFF = 'update hf.projection set retry_at = null where name = $1 and version = $2'

async function verifyTables(tx: Transaction, projection: Projection): Promise<void> {
  const { name, version, tables } = projection
  const [other] = (await tx.query<ProjectionId>(SELECT_SHARING, [name, version, tables])).rows
  if (other !== undefined)
    throw refusal(projection, `has a table that belongs to ${projectionLabel(other)}`)
  for (const table of tables) {
    const quoted = quoteTable(table)
    const [found] = (await tx.query<{ canRead: boolean }>(INSPECT_TABLE, [quoted])).rows
    if (found === undefined)
      throw refusal(projection, `has the table ${table}, which does not exist`)
    if (found.canRead && (await tx.application.query(`select from ${quoted} limit 1`)).rowCount > 0)
      throw refusal(projection, `is new, but its table ${table} already has rows`)
  }
}

const SELECT_SHARING = `
  select name, version from hf.projection
  where (name, version) <> ($1, $2) and tables && $3::text[] limit 1`

const INSPECT_TABLE = `
  select has_table_privilege(oid, 'select') and not row_security_active(oid) as "canRead"
  from pg_class where oid = to_regclass($1)`

function refusal(projection: Projection, problem: string): HoldfastError {
  return new HoldfastError('HF_PROJECTION_RELEASE_REFUSED', {
    detail: `${projectionLabel(projection)} ${problem}`,
  })
}
