/**
 * Recognizes an emptied schema, and gives it its initial rows again (ADR 0111). Holdfast's schema is emptied if it was
 * loaded from a schema-only dump, or if all of its tables were truncated.
 *
 * Invariants:
 *   emptied-schema-must-be-complete: A schema without records of migrations is used only if it has all objects of its
 *     manifest and its primary keys, and its database has no logical subscription.
 *   emptied-schema-must-be-empty: Its tables must also be empty, because rows can be the beginning of a restore. The
 *     exception is rows that Holdfast has written since: after a mark in `hf.migration`, or under a service that this
 *     process runs.
 *   reinitializing-deletes-no-work: Reinitializing deletes no work and needs only the privileges of a service.
 */
import type { Executor } from './connection.ts'
import type { Transaction } from './database.ts'
import {
  listObjects,
  type Manifest,
  readManifest,
  SCHEMA_OID_SQL,
} from './migrations/schema-manifest.ts'

/** The state of a schema that has tables, but no records of its migrations. */
export type UnrecordedSchema =
  | { readonly state: 'emptied'; readonly migrations: Manifest['migrations'] }
  | { readonly state: 'incomplete'; readonly reason: string }

/** The log message for a schema that `reinitialize` has changed. */
export const REINITIALIZED_MESSAGE =
  "Holdfast's tables were empty, as after a schema-only dump or a truncation, and are initialized again. The migrations that the schema contains are not repeated."

/** A SQL condition: the records of the core's migrations are missing. */
export const IS_UNRECORDED_SQL = `not exists (select from hf.migration where scope = 'hf')`

const NO_MANIFEST = 'hf.manifest() is missing. If this is an empty schema of Holdfast 0.2, drop it'

const HAS_TABLES = `
  select 1 as found
  where to_regclass('hf.migration') is not null
    and to_regclass('hf.outbox') is not null`

const SELECT_TABLES = `
  select 'hf.' || quote_ident(relname) as name,
    exists (select from pg_index where indrelid = pg_class.oid and indisprimary)::text as "hasKey"
  from pg_class
  where relnamespace = ${SCHEMA_OID_SQL}
    and relkind = 'r'
    -- A service records the owner before it looks at the other tables.
    and relname <> 'owner'
  order by relname`

const SELECT_SUBSCRIPTIONS = `
  select subname::text as name
  from pg_subscription
  where subdbid = (select oid from pg_database where datname = current_database())`

/** True if this process runs a service on these tables. `$1` is the result of `runningIdentities`. */
const IS_IN_USE = '$1::text::jsonb @> to_jsonb(hf.database_identity())'

/**
 * The exception of `emptied-schema-must-be-empty`. The scope `hf` appears if another process has just reinitialized the
 * schema.
 */
const HAS_OWN_ROWS = `(
  exists (select from hf.migration where scope in ('emptied', 'hf'))
  or not exists (select from hf.restore) and ${IS_IN_USE})`

const MARK = `
  -- Each session has its own row, so that the application's transactions do not wait for each other.
  insert into hf.migration (scope, number, name, checksum)
  values ('emptied', pg_backend_pid(), '', '')
  on conflict do nothing`

const RESTORE_RECORDS = `
  -- $1 is the migrations of the manifest.
  insert into hf.migration (scope, number, name, checksum)
  select scope, number, name, checksum
  from json_populate_recordset(null::hf.migration, $1::text::json)`

/** Adds the row without which no event can be emitted. */
export const INSERT_RESTORE_ROW = `
  insert into hf.restore (identity)
  values (hf.database_identity())
  on conflict do nothing`

/** One entry for each database of each running service. */
const running = new Set<{ readonly identity: string }>()

/**
 * Notes that this process writes to the tables with this `hf.database_identity()`, until the result is called
 * (emptied-schema-must-be-empty).
 */
export function registerWriter(identity: string): () => void {
  const entry = { identity }
  running.add(entry)
  return () => void running.delete(entry)
}

function runningIdentities(): string {
  return JSON.stringify(Array.from(running, ({ identity }) => identity))
}

/** Returns `undefined` for a schema that has its records, or no tables yet. It writes nothing. */
export async function inspectUnrecorded(executor: Executor): Promise<UnrecordedSchema | undefined> {
  for (const text of [HAS_TABLES, `select 1 as found where ${IS_UNRECORDED_SQL}`])
    if ((await executor.query(text, [])).rows.length === 0) return undefined
  const manifest = await readManifest(executor)
  if (manifest === undefined) return { state: 'incomplete', reason: NO_MANIFEST }
  const objects = await listObjects(executor)
  const missing = manifest.objects.find((name) => !objects.includes(name))
  const reason =
    missing === undefined ? await findSignOfRestore(executor) : `hf.${missing} is missing`
  return reason === undefined
    ? { state: 'emptied', migrations: manifest.migrations }
    : { state: 'incomplete', reason }
}

async function findSignOfRestore(executor: Executor): Promise<string | undefined> {
  const [subscription] = (await executor.query<{ name: string }>(SELECT_SUBSCRIPTIONS, [])).rows
  if (subscription !== undefined)
    return `it is the target of the logical subscription ${subscription.name}`
  const tables = await listTables(executor)
  const keyless = tables.find(({ hasKey }) => hasKey !== 'true')
  if (keyless !== undefined) return `the primary key of ${keyless.name} is missing`
  // One statement sees a producer's rows together with its mark.
  const withRows = tables.map(
    ({ name }) => `(select tableoid::regclass::text as name from ${name} limit 1)`,
  )
  const { rows } = await executor.query<{ name: string }>(
    `select name from (${withRows.join(' union all ')}) as filled where not ${HAS_OWN_ROWS}`,
    [runningIdentities()],
  )
  return rows[0] && `${rows[0].name} has rows, but the records of the migrations are missing`
}

async function listTables(
  executor: Executor,
): Promise<readonly Record<'name' | 'hasKey', string>[]> {
  return (await executor.query<Record<'name' | 'hasKey', string>>(SELECT_TABLES, [])).rows
}

/**
 * Lets a transaction write to an emptied schema before it is reinitialized (emptied-schema-must-be-empty). Returns
 * false for any other schema.
 */
export async function markIfEmptied(executor: Executor): Promise<boolean> {
  if ((await inspectUnrecorded(executor))?.state !== 'emptied') return false
  await executor.query(MARK, [])
  return true
}

/** Like `markIfEmptied`, but only for the very tables on which a service of this process has started. */
export async function markIfTruncated(tx: Transaction): Promise<boolean> {
  const { rows } = await tx.query(`select where ${IS_UNRECORDED_SQL} and ${IS_IN_USE}`, [
    runningIdentities(),
  ])
  return rows.length > 0 && markIfEmptied(tx)
}

/** Reinitializes the schema if it is emptied, and returns the state that it had. `tx` must hold the migration lock. */
export async function reinitialize(tx: Transaction): Promise<UnrecordedSchema | undefined> {
  let found = await inspectUnrecorded(tx)
  if (found?.state !== 'emptied') return found
  if ((await tx.query('select from hf.migration limit 1')).rows.length === 0) {
    // Without a mark, a transaction that is still writing may be a restore, so wait for its rows.
    await tx.query(
      `lock table ${(await listTables(tx)).map(({ name }) => name).join(', ')} in share mode`,
    )
    found = await inspectUnrecorded(tx)
    if (found?.state !== 'emptied') return found
  }
  await tx.query('delete from hf.migration')
  await tx.query(RESTORE_RECORDS, [JSON.stringify(found.migrations)])
  await tx.query(INSERT_RESTORE_ROW)
  // A dump has its origin's subscriptions in the definition of a view, which this statement's trigger rewrites.
  await tx.query('delete from hf.subscription where false')
  return found
}
