/**
 * Compares the `unshardedTables` of two shards, because moved buckets read the target's copy.
 *
 * The tables are not copied. Some hold the data of schedules, leaders, authenticators or a migration
 * tool, which is meant to differ, and the declaration does not say which. So a difference refuses the
 * move if a sharded table references the table or it cannot hold such data, and is otherwise a warning.
 */
import type { Transaction } from '../../../core/db/database.ts'
import type { Service } from '../../../services/model/service.ts'
import { quoteTable } from '../routing/bucket-tables.ts'
import type { MoveCheck } from './move.ts'
import type { ShardTables } from './row-problems.ts'
import { pinSettings, SCAN } from './statement-options.ts'
import { checksumSql } from './verification.ts'

interface Contents {
  readonly name: string
  /** Absent if the role cannot read every row. */
  readonly sum: string | undefined
}

// A migration runs at another time on each shard, so timestamps with a default are left out.
const SELECT_TABLE = `
  select format('%s.%I', relnamespace::regnamespace, relname) as name,
    has_table_privilege(oid, 'select') and not row_security_active(oid) as "isReadable",
    array_to_string(array(
      select quote_ident(attname) from pg_attribute where attrelid = pg_class.oid and attnum > 0 and not attisdropped
        and not (atthasdef and atttypid in ('timestamp'::regtype, 'timestamptz'::regtype))
      order by attname), ', ') as columns
  from pg_class where oid = to_regclass($1)`

/** Describes each unsharded table whose rows differ between the shards, or cannot be compared. */
export async function compareReferenceTables(
  service: Service,
  source: ShardTables,
  target: ShardTables,
): Promise<Pick<MoveCheck, 'problems' | 'warnings'>> {
  const referenced = source.tables.flatMap((table) => table.foreignKeys.map(({ parent }) => parent))
  const problems: string[] = []
  const warnings: string[] = []
  for (const table of service.db.sharding?.unshardedTables ?? []) {
    const read = ({ database }: ShardTables): Promise<Contents | undefined> =>
      database.transaction(SCAN, (tx) => readContents(tx, table))
    const [original, copy] = await Promise.all([read(source), read(target)])
    if (original === undefined) continue
    const { name } = original
    const mustBeEqual = !mayHaveLocalData(service, table) || referenced.includes(name)
    if (original.sum === undefined || (copy !== undefined && copy.sum === undefined)) {
      const unreadable = `${name} cannot be compared, because the role cannot read all of its rows`
      if (mustBeEqual)
        problems.push(`${unreadable}. Grant it SELECT, and BYPASSRLS if the table has a policy`)
      else warnings.push(unreadable)
    } else if (original.sum !== copy?.sum) {
      const differs = `the unsharded table ${name} differs between shards '${source.name}' and '${target.name}', so handlers would read other rows after the move`
      const fix = 'Copy its rows to every shard, for example with pg_dump --data-only'
      // A table that no migration has created on the target is a leftover, such as an earlier tool's.
      if (copy !== undefined && mustBeEqual) problems.push(`${differs}. ${fix}`)
      else warnings.push(`${differs}. ${fix}, unless no handler with a shard key reads it`)
    }
  }
  return { problems, warnings }
}

/** Matches the names of the tables in which migration tools keep their history. */
const MIGRATION_HISTORY =
  /migrat|schema_?(?:history|version|revisions)|changelog|sequelize|(?:alembic|db)_version/i

function mayHaveLocalData(
  { db, schedules, leaders, authenticators }: Service,
  table: string,
): boolean {
  return (
    schedules.length + leaders.length > 0 ||
    authenticators.some(({ kind }) => kind === 'apiKey' || kind === 'sessionCookie') ||
    (db.migratedBy === 'external' && MIGRATION_HISTORY.test(table))
  )
}

async function readContents(tx: Transaction, table: string): Promise<Contents | undefined> {
  const { rows } = await tx.query<{ name: string; isReadable: boolean; columns: string }>(
    SELECT_TABLE,
    [quoteTable(table)],
  )
  if (rows[0] === undefined) return undefined
  const { name, isReadable, columns } = rows[0]
  if (!isReadable) return { name, sum: undefined }
  await pinSettings(tx)
  const select = `select ${checksumSql(`row(${columns})`)} as sum from ${name}`
  return { name, sum: (await tx.application.query<{ sum: string }>(select)).rows[0]?.sum }
}
