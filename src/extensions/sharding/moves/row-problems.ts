/**
 * Finds the rows that the target of a move would reject. It reads both shards and changes neither.
 */
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { inBuckets, type Table } from './catalog.ts'
import { describeError, MoveAborted } from './errors.ts'
import { readBatches } from './held-copy.ts'
import type { CopyMethod, MoverShard } from './move.ts'
import { clearSearchPath, literal, pinSettings, SCAN, whileOpen } from './statement-options.ts'
import { verifyReferences } from './verification.ts'

/** A shard and its copied tables. */
export interface ShardTables extends MoverShard {
  readonly tables: readonly Table[]
}

/** Something that an insert evaluates. `isViolated` is a condition on a row, and can also fail. */
interface Rule {
  readonly name: string
  readonly isViolated: string
}

// Index expressions, generated columns and domains can only fail. `num_nulls` evaluates any type.
const SELECT_RULES = `
  select conname::text as name, case contype
      when 'c' then format('(%s) is false', pg_get_expr(conbin, conrelid))
      else format('num_nulls(%I) = 1', attname) end as "isViolated"
  from pg_constraint as rule left join pg_attribute on attrelid = conrelid and attnum = conkey[1]
  where conrelid = $1::text::regclass and (contype = 'c' or contype = 'n' and not convalidated)
    and to_jsonb(rule)->>'conenforced' is distinct from 'false'
  union all
  select indexrelid::regclass::text, format('case when %s then num_nulls(%s) < 0 end',
    coalesce(pg_get_expr(indpred, indrelid), 'true'), coalesce(pg_get_expr(indexprs, indrelid), 'ctid'))
  from pg_index where indrelid = $1::text::regclass and (indexprs is not null or indpred is not null)
  union all
  select attname::text, format('num_nulls(%s) < 0', case attgenerated
    when '' then format('%I::text::%s', attname, atttypid::regtype) else pg_get_expr(adbin, adrelid) end)
  from pg_attribute join pg_type on pg_type.oid = atttypid
    left join pg_attrdef on adrelid = attrelid and adnum = attnum
  where attrelid = $1::text::regclass and attnum > 0
    and (attgenerated <> '' or typnamespace <> 'pg_catalog'::regnamespace)
  order by 1`

/**
 * Evaluates for the moving rows what their insert would. A stored row can fail that if a constraint
 * is NOT VALID or depends on the time, or if a function needs the `search_path`.
 */
export async function findInvalidRows(
  { database, tables }: ShardTables,
  buckets: readonly number[],
  method: CopyMethod,
): Promise<readonly string[]> {
  const hint =
    method === 'logical'
      ? "Logical replication has an empty search_path. Qualify the names in the table's functions, give them one with ALTER FUNCTION ... SET search_path, or use the method 'held'"
      : "Correct the rows, or the table's constraints and functions"
  return database.transaction(SCAN, async (tx) => {
    if (method === 'logical') await clearSearchPath(tx)
    const problems: string[] = []
    for (const table of tables.filter(({ declared }) => !declared.isFramework)) {
      for (const leaf of table.leaves) {
        const rules = (await tx.query<Rule>(SELECT_RULES, [leaf])).rows
        try {
          problems.push(...(await findViolation(tx, leaf, rules, inBuckets(table, buckets))))
        } catch (error) {
          if (!isHoldfastError(error, 'HF_DB_STATEMENT_FAILED')) throw error
          problems.push(`rows of ${leaf} cannot be inserted (${describeError(error)}). ${hint}`)
        }
      }
    }
    return problems
  })
}

async function findViolation(
  tx: Transaction,
  table: string,
  rules: readonly Rule[],
  isMoving: string,
): Promise<readonly string[]> {
  if (rules.length === 0) return []
  const cases = rules.map(({ isViolated }, index) => `when ${isViolated} then ${index}`)
  const select = `select min(case ${cases.join(' ')} end) as index from ${table} where ${isMoving}`
  const { rows } = await tx.savepoint(async () => ({
    keep: true,
    value: await tx.application.query<{ index: number | null }>(select),
  }))
  const violated = rules[rows[0]?.index ?? -1]
  if (violated === undefined) return []
  return [
    `rows of ${table} violate the constraint ${violated.name}, so the target would reject them even if it is NOT VALID. Correct the rows, or drop the constraint`,
  ]
}

/** Looks for foreign keys between the moving rows and those that stay. */
export async function findBrokenReferences(
  { database, tables }: ShardTables,
  buckets: readonly number[],
): Promise<readonly string[]> {
  try {
    await database.transaction(SCAN, async (tx) => {
      await pinSettings(tx)
      await verifyReferences({ tx, tables }, buckets)
    })
    return []
  } catch (error) {
    if (error instanceof MoveAborted) return [error.message]
    if (!isHoldfastError(error, 'HF_DB_STATEMENT_FAILED')) throw error
    return [`the foreign keys cannot be checked (${describeError(error)})`]
  }
}

/** A partition, and the condition on its rows. A table without partitions accepts every row. */
interface Partition {
  readonly name: string
  readonly accepts: string
}

const SELECT_PARTITIONS = `select name, coalesce(pg_get_partition_constraintdef(name::regclass), 'true') as accepts
  from unnest($1::text[]) as name`

/** Evaluates the target's partition bounds for the moving rows of partitions that it does not have. */
export async function findMissingPartitions(
  source: ShardTables,
  target: ShardTables,
  buckets: readonly number[],
): Promise<readonly string[]> {
  return readBoth(source, target, async (from, to) => {
    const problems: string[] = []
    for (const table of source.tables.filter(({ name, leaves }) => !leaves.includes(name))) {
      const copy = target.tables.find(({ declared }) => declared === table.declared) ?? table
      const own = (await from.query<Partition>(SELECT_PARTITIONS, [table.leaves])).rows
      const other = (await to.query<Partition>(SELECT_PARTITIONS, [copy.leaves])).rows
      const known = new Set(other.map(boundsOf))
      const unmatched = own.filter((each) => !known.has(boundsOf(each)))
      if (unmatched.length === 0) continue
      const select = `select row(moved.*)::text as row from ${table.name} as moved where ${inBuckets(table, buckets)}
        and tableoid in (${unmatched.map(({ name }) => `${literal(name)}::regclass`).join(', ')})`
      const lookUp = `select 1 from (select (value::${copy.name}).* from json_array_elements_text($1::text::json)) as moved
        where (${['false', ...other.map(({ accepts }) => accepts)].join(' or ')}) is not true limit 1`
      if (!(await someBatch(from, select, to, lookUp))) continue
      problems.push(
        `shard '${target.name}' has no partition for rows of ${table.name}. Create the partitions that shard '${source.name}' has`,
      )
    }
    return problems
  })
}

/** The condition of a hash partition contains its parent's OID, which differs between shards. */
function boundsOf({ accepts }: Partition): string {
  return accepts.replaceAll(/satisfies_hash_partition\('\d+'/g, '')
}

async function readBoth<T>(
  source: ShardTables,
  target: ShardTables,
  work: (from: Transaction, to: Transaction) => Promise<T>,
): Promise<T> {
  return whileOpen(source.database, SCAN, (from) =>
    target.database.transaction(SCAN, async (to) => {
      for (const tx of [from, to]) await pinSettings(tx)
      return work(from, to)
    }),
  )
}

/** True if `lookUp` returns a row on the target for a JSON array of the source's values. */
async function someBatch(
  source: Transaction,
  select: string,
  target: Transaction,
  lookUp: string,
): Promise<boolean> {
  for await (const batch of readBatches(source, select))
    if ((await target.application.query(lookUp, [JSON.stringify(batch)])).rows.length > 0)
      return true
  return false
}

/** A unique index without the shard key. Each shard enforces it only among its own rows. */
interface UniqueIndex {
  readonly name: string
  readonly table: string
  readonly predicate: string
  readonly nullsAreEqual: boolean
  readonly keys: readonly { readonly expression: string; readonly type: string }[]
}

// The index of a partitioned table stands for those that its partitions inherit.
const SELECT_UNIQUE_INDEXES = `
  select relname::text as name, listed as table,
    -- PostgreSQL 14 does not have this column.
    to_jsonb(pg_index) @> '{"indnullsnotdistinct": true}' as "nullsAreEqual",
    coalesce(pg_get_expr(indpred, indrelid), 'true') as predicate,
    (select json_agg(json_build_object('expression', pg_get_indexdef(indexrelid, attnum, false),
        'type', format_type(atttypid, atttypmod)) order by attnum)
      from pg_attribute where attrelid = indexrelid and attnum <= indnkeyatts) as keys
  from unnest($1::text[]) as listed join pg_index on indrelid = to_regclass(listed)
    join pg_class on pg_class.oid = indexrelid
  where indisunique and indisready and not relispartition and not exists (select from pg_attribute
    where attrelid = indrelid and attname = $2 and attnum = any((indkey::int2[])[0:indnkeyatts - 1]))
  order by 1`

/** Looks up the unique keys of the moving rows on the target. */
export async function findDuplicates(
  source: ShardTables,
  target: ShardTables,
  buckets: readonly number[],
): Promise<readonly string[]> {
  return readBoth(source, target, async (from, to) => {
    const problems: string[] = []
    for (const table of source.tables) {
      const params = [[...new Set([table.name, ...table.leaves])], table.declared.column]
      for (const index of (await to.query<UniqueIndex>(SELECT_UNIQUE_INDEXES, params)).rows) {
        if (!(await hasDuplicate(from, to, index, inBuckets(table, buckets)))) continue
        const keys = index.keys.map(({ expression }) => expression).join(', ')
        problems.push(
          `rows of ${index.table} have the same (${keys}) as rows on shard '${target.name}', so they would be duplicates in the unique index ${index.name}. Change or delete one row of each pair${table.declared.isFramework ? '' : ', or add the shard key to the index'}`,
        )
      }
    }
    return problems
  })
}

async function hasDuplicate(
  source: Transaction,
  target: Transaction,
  { table, predicate, nullsAreEqual, keys }: UniqueIndex,
  isMoving: string,
): Promise<boolean> {
  const values = keys.map(({ expression }) => `(${expression})::text`).join(', ')
  const select = `select json_build_array(${values})::text as row from ${table} where ${isMoving} and ${predicate}`
  const matches = keys.map(({ expression, type }, position) => {
    const given = `(holdfast_given.key::json->>${position})::${type}`
    const bothAreNull = nullsAreEqual ? ` or (${expression}) is null and ${given} is null` : ''
    return `((${expression}) = ${given}${bothAreNull})`
  })
  // The target's rows of these buckets are seed rows, which the move deletes first.
  // `limit` keeps the subquery an index lookup. A join could read the whole table for each batch.
  const lookUp = `select 1 from json_array_elements_text($1::text::json) as holdfast_given(key),
    lateral (select from ${table} where not (${isMoving}) and ${predicate} and ${matches.join(' and ')} limit 1) as found limit 1`
  return someBatch(source, select, target, lookUp)
}
