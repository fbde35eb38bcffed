/**
 * Compares the tables that a sharded service declares with those of a migrated shard.
 */
import type { Database } from '../../../core/db/database.ts'
import type { Executor } from '../../../core/db/connection.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Sharding, ShardKeyType } from '../declarations/sharding-options.ts'
import { quoteTable } from './bucket-tables.ts'
import { IS_SERVICE_RELATION_SQL } from './service-relations.ts'

/** Other types, such as citext, char(n) and numeric, treat differently spelled values as equal. */
const COLUMN_TYPES: Readonly<Record<ShardKeyType, readonly string[]>> = {
  text: ['text', 'character varying'],
  uuid: ['uuid'],
  integer: ['smallint', 'integer', 'bigint'],
}

interface KeyColumn {
  readonly table: string
  readonly column: string
  readonly hasTable: boolean
  readonly type: string | null
  readonly isNotNull: boolean | null
  readonly isDeterministic: boolean
  readonly encoding: string
}

const SELECT_COLUMNS = `
  select declared.name as table, declared.key as column, to_regclass(quoted) is not null as "hasTable",
    atttypid::regtype::text as type, attnotnull as "isNotNull",
    coalesce((select collisdeterministic from pg_collation where oid = attcollation), true) as "isDeterministic",
    current_setting('server_encoding') as encoding
  from unnest($1::text[], $2::text[], $3::text[]) as declared(name, quoted, key)
    left join pg_attribute on attrelid = to_regclass(quoted) and attname = key and not attisdropped`

const SELECT_UNDECLARED = `
  select c.oid::regclass::text as name from pg_class c
  where relkind in ('r', 'p') and not relispartition
    and (${IS_SERVICE_RELATION_SQL}
      or relnamespace in (select relnamespace from pg_class, unnest($2::text[]) as name where oid = to_regclass(name)))
    and not exists (select from unnest($1::text[]) as name where to_regclass(name) = c.oid)
    and not exists (select from pg_depend
      where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
  order by 1 limit 20`

/** Returns the length of the shortest `varchar` column that holds the shard key, or `Infinity`. */
export async function readKeyLengthMax(database: Executor, { tables }: Sharding): Promise<number> {
  const { rows } = await database.query<{ length: number | null }>(
    `select min(atttypmod - 4) as length from unnest($1::text[], $2::text[]) as declared(name, key)
     join pg_attribute on attrelid = to_regclass(name) and attname = key
     where atttypid = 'varchar'::regtype and atttypmod > 0`,
    [Object.keys(tables).map(quoteTable), Object.values(tables)],
  )
  return rows[0]?.length ?? Infinity
}

/** Records which tables this release shards, so that a mover from another release notices it. */
export async function recordShardedTables(database: Executor, { tables }: Sharding): Promise<void> {
  const params = [JSON.stringify(tables)]
  const differs = 'sharded_tables <> $1::text::jsonb'
  // A shard that is read-only rejects even an update of no rows.
  const { rows } = await database.query(`select from hf.shard_identity where ${differs}`, params)
  if (rows.length === 0) return
  await database.query('update hf.shard_identity set sharded_tables = $1::text::jsonb', params)
}

/** Describes each sharded table whose key column cannot be used. */
export async function findKeyColumnProblems(
  database: Executor,
  { tables, keyType }: Sharding,
): Promise<readonly string[]> {
  const names = Object.keys(tables)
  const params = [names, names.map(quoteTable), Object.values(tables)]
  const { rows } = await database.query<KeyColumn>(SELECT_COLUMNS, params)
  return rows.flatMap((row) => describeProblem(row, keyType) ?? [])
}

/**
 * Returns up to 20 tables that are in neither list of the declaration. It looks at the service's
 * tables in all schemas, and at every table in a schema that has a sharded one.
 */
export async function findUndeclaredTables(
  database: Executor,
  { tables, unshardedTables }: Sharding,
): Promise<readonly string[]> {
  const sharded = Object.keys(tables).map(quoteTable)
  const declared = [...sharded, ...unshardedTables.map(quoteTable)]
  const { rows } = await database.query<{ name: string }>(SELECT_UNDECLARED, [declared, sharded])
  return rows.map(({ name }) => name)
}

/**
 * Checks the tables of one shard. Undeclared tables are accepted if a newer release or another tool
 * may have created them.
 *
 * @throws HF_SHARD_MISMATCH (effect none)
 */
export async function verifyShardTables(
  { name, db }: Service,
  database: Database,
  { hasNewerMigrations }: { readonly hasNewerMigrations: boolean },
): Promise<void> {
  if (db.sharding === undefined) return
  const problems = [...(await findKeyColumnProblems(database, db.sharding))]
  if (!hasNewerMigrations && db.migratedBy !== 'external') {
    for (const table of await findUndeclaredTables(database, db.sharding))
      problems.push(
        `the table ${table} is in neither tables nor unshardedTables, so a move would leave its rows behind`,
      )
  }
  if (problems.length === 0) return
  throw new HoldfastError('HF_SHARD_MISMATCH', {
    detail: `service '${name}': ${problems.join('; ')}`,
    fix: 'Correct the options of sharded(), or change the tables in a migration.',
  })
}

function describeProblem(found: KeyColumn, keyType: ShardKeyType): string | undefined {
  const { table, type } = found
  const column = `the shard key ${table}.${found.column}`
  if (!found.hasTable) return `the sharded table ${table} does not exist`
  if (type === null) return `${column} does not exist`
  if (!COLUMN_TYPES[keyType].includes(type))
    return `${column} has the type ${type}, but the keyType '${keyType}' needs ${COLUMN_TYPES[keyType].join(' or ')}`
  if (found.isNotNull !== true) return `${column} must be not null`
  if (!found.isDeterministic) return `${column} must have a deterministic collation`
  return keyType === 'text' && found.encoding !== 'UTF8'
    ? `${column} is text, so the database's encoding must be UTF8`
    : undefined
}
