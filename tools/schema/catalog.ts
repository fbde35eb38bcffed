/**
 * Creates all of Holdfast's tables, and reads them back from PostgreSQL's catalog.
 *
 * It uses PGlite, whose version the lock file fixes, so the result is the same on every machine.
 */
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { Database } from '../../src/core/db/database.ts'
import { connectPglite } from '../../src/core/db/pglite/pglite.ts'
import { OWNER_TABLE } from '../../src/core/db/schema-owner.ts'
import { CORE_MIGRATIONS } from '../../src/core/schema/core-migrations.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { CREATE_OBJECTS as CITUS_OBJECTS } from '../../src/extensions/citus/install.ts'
import { ALL_FEATURES } from '../../test/support/all-features.ts'

/** Any object that can have a comment. Its name has no schema. */
export interface Described {
  readonly name: string
  readonly comment: string | null
}

/** A column of a table. */
export interface Column extends Described {
  /** Everything that follows the name in `create table`. */
  readonly definition: string
}

/** An index that belongs to no constraint. */
export interface Index extends Described {
  readonly statement: string
}

/** A table, a view or a sequence. */
export interface Relation extends Described {
  /** The statement that creates a view or a sequence. It is null for a table. */
  readonly statement: string | null
  readonly isUnlogged: boolean
  readonly options: readonly string[]
  readonly columns: readonly Column[]
  readonly constraints: readonly string[]
  readonly indexes: readonly Index[]
  /** The functions that its defaults, generated columns and indexes call. */
  readonly calls: readonly string[]
}

/** A function, or a composite type that functions use. */
export interface Routine extends Described {
  /** Each has the form `name=value`. */
  readonly settings: readonly string[]
}

/** A trigger of a table. */
export interface Trigger {
  readonly name: string
  readonly table: string
  readonly calls: string
  readonly statement: string
  /** Set if it fires for logical replication. */
  readonly mode: 'always' | 'replica' | null
}

/** The objects of the schema `hf`, each kind in the order of its creation. */
export interface Catalog {
  readonly relations: readonly Relation[]
  readonly routines: readonly Routine[]
  readonly triggers: readonly Trigger[]
}

/** No migration creates these: the first is checked before any of them, and the others depend on the server. */
const OTHER_SCRIPTS = [OWNER_TABLE, CITUS_OBJECTS]

/** The SQL that `createAllTables` runs, in its order. */
export const ALL_SCRIPTS: readonly string[] = [
  ...CORE_MIGRATIONS.map(({ sql }) => sql),
  ...ALL_FEATURES.features.flatMap(({ migrations }) => migrations.map(({ sql }) => sql)),
  ...OTHER_SCRIPTS,
]

const TIMEOUT = { timeoutMs: 60_000 }

const SELECT_COLUMNS = `
  select json_build_object(
    'name', attname,
    'comment', col_description(attrelid, attnum),
    'definition', concat_ws(' ',
      format_type(atttypid, atttypmod),
      case when attcollation <> typcollation then 'collate ' || attcollation::regcollation end,
      case when attnotnull then 'not null' end,
      case
        when attidentity = 'a' then 'generated always as identity'
        when attgenerated = 's' then format('generated always as (%s) stored', pg_get_expr(adbin, adrelid, true))
        else 'default ' || pg_get_expr(adbin, adrelid, true)
      end))
  from pg_attribute
    join pg_type on pg_type.oid = atttypid
    left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
  where attrelid = relation.oid
    and attnum > 0
  order by attnum`

const SELECT_CONSTRAINTS = `
  select case when conname <> relname || '_pkey' then format('constraint %I ', conname) else '' end
    || pg_get_constraintdef(oid, true)
  from pg_constraint
  where conrelid = relation.oid
    -- Columns and triggers are listed elsewhere.
    and contype not in ('n', 't')
  order by contype <> 'p', conname`

const SELECT_INDEXES = `
  select json_build_object(
    'name', index.relname,
    'comment', obj_description(indexrelid, 'pg_class'),
    'statement', pg_get_indexdef(indexrelid, 0, true))
  from pg_index
    join pg_class as index on index.oid = indexrelid
  where indrelid = relation.oid
    and not exists (select from pg_constraint where conindid = indexrelid and conrelid = indrelid)
  order by indexrelid`

const SELECT_CALLS = `
  select distinct proname
  from pg_depend as part
    join pg_depend as call on (call.classid, call.objid) = (part.classid, part.objid)
    join pg_proc on (call.refclassid, call.refobjid) = ('pg_proc'::regclass, pg_proc.oid)
  where (part.refclassid, part.refobjid) = ('pg_class'::regclass, relation.oid)
    and part.classid in ('pg_attrdef'::regclass, 'pg_class'::regclass, 'pg_constraint'::regclass)
  order by proname`

const SELECT_RELATIONS = `
  select relname as name,
    obj_description(oid, 'pg_class') as comment,
    case relkind
      when 'v' then format('create view hf.%I as %s', relname, rtrim(pg_get_viewdef(oid, true), ';'))
      when 'S' then (select format('create sequence hf.%I cache %s', relname, seqcache) from pg_sequence where seqrelid = oid)
    end as statement,
    relpersistence = 'u' as "isUnlogged",
    to_json(coalesce(reloptions, '{}')) as options,
    to_json(array(${SELECT_COLUMNS})) as columns,
    to_json(array(${SELECT_CONSTRAINTS})) as constraints,
    to_json(array(${SELECT_INDEXES})) as indexes,
    to_json(array(${SELECT_CALLS})) as calls
  from pg_class as relation
  where relnamespace = 'hf'::regnamespace
    and relkind in ('r', 'v', 'S')
    -- The sequence of an identity column belongs to its table.
    and not exists (select from pg_depend where (classid, objid, deptype) = ('pg_class'::regclass, relation.oid, 'i'))
  order by oid`

const SELECT_ROUTINES = `
  select name, obj_description(oid, catalog) as comment, to_json(coalesce(proconfig, '{}')) as settings
  from (
    select oid, proname as name, 'pg_proc' as catalog, proconfig
    from pg_proc
    where pronamespace = 'hf'::regnamespace
    union all
    select reltype, relname, 'pg_type', null
    from pg_class
    where relnamespace = 'hf'::regnamespace
      and relkind = 'c'
  ) as routine
  order by oid`

const SELECT_TRIGGERS = `
  select tgname as name, relname as table, proname as calls,
    pg_get_triggerdef(pg_trigger.oid, true) as statement,
    case tgenabled when 'A' then 'always' when 'R' then 'replica' end as mode
  from pg_trigger
    join pg_class on pg_class.oid = tgrelid
    join pg_proc on pg_proc.oid = tgfoid
  where not tgisinternal
  order by pg_trigger.oid`

/** Creates the tables of the core and of every feature in an empty database. */
export async function createAllTables(database: Database): Promise<void> {
  await migrate(database, [], ALL_FEATURES)
  await database.transaction(TIMEOUT, (tx) => tx.script(OTHER_SCRIPTS.join(';')))
}

/** Returns the objects that `createAllTables` leaves behind. */
export async function readCatalog(): Promise<Catalog> {
  const pool = await connectPglite({ thread: 'main' })
  const database = openDatabase(pool, { clock: nodeClock, timers: nodeTimers, random: nodeRandom })
  const select = async <Row>(text: string) => (await database.query<Row>(text, [], TIMEOUT)).rows
  try {
    await createAllTables(database)
    return {
      relations: await select<Relation>(SELECT_RELATIONS),
      routines: await select<Routine>(SELECT_ROUTINES),
      triggers: await select<Trigger>(SELECT_TRIGGERS),
    }
  } finally {
    await database.close()
  }
}
