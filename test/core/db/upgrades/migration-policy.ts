/**
 * Finds out whether one of Holdfast's migrations would block a large table or break the previous
 * version. It runs the migration and observes PostgreSQL's locks, scans and catalog, so the result
 * depends neither on how a statement is written nor on the size of the tables.
 */
import type { Database, Transaction } from '../../../../src/core/db/database.ts'
import type { Migration } from '../../../../src/core/db/migrations/migration.ts'
import { neededNumberOf } from '../../../../src/core/schema/framework-migrations.ts'
import { atomicScriptOf, nextStep } from '../../../../src/core/db/migrations/migration-plan.ts'
import { column } from '../../../support/migrating.ts'

const OPTIONS = { timeoutMs: 60_000 }

/** Something in the catalog on which a version can depend. */
interface Fact {
  readonly relation: string
  readonly text: string
  /** True if it can reject the writes of a version that does not know it. */
  readonly restricts: boolean
}

const FACTS = `
  with own as (select oid, oid::regclass::text as relation, relkind from pg_class
    where relnamespace = 'hf'::regnamespace and relkind in ('r', 'p', 'v', 'S'))
  select relation, concat_ws(' ', relation || '.' || attname, format_type(atttypid, atttypmod),
      nullif(attcollation, 0)::regcollation, case when attnotnull then 'not null' end,
      pg_get_expr(adbin, adrelid)) as text,
    attnotnull and not atthasdef or attgenerated <> '' as restricts
  from own join pg_attribute on attrelid = own.oid and attnum > 0 and not attisdropped
    left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
  union all select relation, pg_get_indexdef(indexrelid), indisunique
    from own join pg_index on indrelid = own.oid
  union all select relation, relation || ' ' || replace(pg_get_constraintdef(c.oid), ' NOT VALID', ''), true
    from own join pg_constraint c on own.oid in (conrelid, confrelid) and contype <> 'n'
  union all select relation, pg_get_triggerdef(t.oid), false
    from own join pg_trigger t on tgrelid = own.oid and not tgisinternal
  union all select '', format('hf.%s(%s) %s', proname, pg_get_function_arguments(oid), pg_get_function_result(oid)), false
    from pg_proc where pronamespace = 'hf'::regnamespace
  order by 2, 1`

/** `work` changes when a table is read or rewritten. `hf.migration` is always small. */
const ACTIVITY = `
  select relid::regclass::text as relation,
    concat_ws(' ', seq_scan, coalesce(idx_scan, 0), pg_relation_filenode(relid)) as work,
    array(select mode from pg_locks where relation = relid and pid = pg_backend_pid()
      and mode not in ('AccessShareLock', 'ShareUpdateExclusiveLock')) as locks
  from pg_stat_xact_user_tables where relid::regclass::text = any($1) and relname <> 'migration'`

/** A move copies rows between these tables by position (`pending-events.ts`). */
const UNEQUAL_HOLDING_TABLES = `
  select format('hf.move_%s must have the same columns as hf.%1$s', name)
  from unnest(array['outbox', 'cancelable_event']) as name
  where (select count(distinct columns) > 1 from (
    select string_agg(attname || atttypid, ',' order by attnum) as columns from pg_attribute
    where attrelid in (to_regclass('hf.' || name), to_regclass('hf.move_' || name))
      and attnum > 0 and not attisdropped group by attrelid) as tables)`

export async function readFacts(database: Database): Promise<readonly Fact[]> {
  return (await database.query<Fact>(FACTS, [], OPTIONS)).rows
}

/** Applies the migration without recording it, and describes how it violates the policy. */
export async function findViolations(database: Database, migration: Migration): Promise<string[]> {
  const before = await readFacts(database)
  const existing = [...new Set(before.map(({ relation }) => relation))]
  const found: string[] = []
  for (let step = nextStep(migration, 0); step; step = nextStep(migration, step.doneAfter)) {
    const { sql, mode } = step
    if (mode !== 'standalone')
      found.push(...(await database.transaction(OPTIONS, (tx) => findBlocking(tx, sql, existing))))
    else if (sql.includes('index concurrently')) await database.runStandalone?.(sql, OPTIONS)
    else found.push('blocks: only "index concurrently" may run outside a transaction')
  }
  found.push(...(await column(database, UNEQUAL_HOLDING_TABLES)).map(String))
  if (neededNumberOf(migration) > 0) {
    const isAtomic = atomicScriptOf(migration) !== undefined
    return isAtomic
      ? found
      : [...found, 'must be one transaction, so that it commits with its name']
  }
  const after = await readFacts(database)
  for (const { text } of without(before, after))
    found.push(`breaks the previous version: it removes or changes ${text}`)
  for (const { text, relation, restricts } of without(after, before))
    if (restricts && existing.includes(relation))
      found.push(`breaks the previous version: its writes may violate ${text}`)
  return found
}

async function findBlocking(
  tx: Transaction,
  sql: string,
  tables: readonly string[],
): Promise<string[]> {
  const observe = async () =>
    (await tx.query<{ relation: string; work: string; locks: string[] }>(ACTIVITY, [tables])).rows
  const before = new Map((await observe()).map(({ relation, work }) => [relation, work]))
  await tx.script(sql)
  const after = await observe()
  // A write to a table that is not read is an insert, which blocks no other.
  const locked = after
    .filter(({ relation, work, locks }) =>
      locks.some((mode) => mode !== 'RowExclusiveLock' || work !== before.get(relation)),
    )
    .map(({ relation }) => relation)
  return after
    .filter(({ relation, work }) => locked.length > 0 && work !== before.get(relation))
    .map(({ relation }) => `blocks ${locked.join(', ')} while it reads or rewrites ${relation}`)
}

function without(facts: readonly Fact[], others: readonly Fact[]): readonly Fact[] {
  const texts = new Set(others.map(({ text }) => text))
  return facts.filter(({ text }) => !texts.has(text))
}
