/**
 * Reads what a move needs to know about a shard's server, role and tables.
 */
import { featureScope } from '../../../core/schema/framework-migrations.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { type BucketTable, MOVED_TABLES } from '../routing/bucket-tables.ts'
import { IS_SERVICE_RELATION_SQL } from '../routing/service-relations.ts'
import { FENCE_TRIGGERS } from '../routing/row-fence.ts'
import { hasGrantToSkipTriggers } from './statement-options.ts'

/** All names are quoted for SQL. */
export interface Column {
  readonly name: string
  readonly isGenerated: boolean
}

/** A foreign key. `matches` joins the aliases `child` and `parent`. */
export interface ForeignKey {
  readonly name: string
  readonly child: string
  readonly parent: string
  readonly childColumns: readonly string[]
  readonly matches: string
}

/** A sequence, and whether the mover may read and set it. */
export interface Sequence {
  readonly name: string
  readonly increment: number
  readonly cache: number
  /** Its MAXVALUE, or null if it cycles. */
  readonly max: string | null
  readonly canUpdate: boolean
}

/** A table as one shard has it. `name` includes the schema. */
export interface Table {
  readonly declared: BucketTable
  readonly name: string
  readonly key: Column | null
  readonly columns: readonly Column[]
  /** The table itself or its partitions. */
  readonly leaves: readonly string[]
  /** Its columns and constraints, for comparison with another shard. */
  readonly definition: readonly string[]
  readonly uniqueKeys: readonly (readonly string[])[]
  readonly foreignKeys: readonly ForeignKey[]
  readonly sequences: readonly (Sequence & { readonly column: string })[]
  readonly triggers: readonly { readonly name: string; readonly firesOnReplica: boolean }[]
  readonly isTable: boolean
  readonly usesInheritance: boolean
  readonly isLogged: boolean
  readonly hasPrimaryKey: boolean
  /** True if PostgreSQL logs the key column of every updated or deleted row. */
  readonly identityHasKey: boolean
  /** True if the replica identity has a generated column that PostgreSQL needs but does not publish. */
  readonly identityHasGenerated: boolean
  readonly hidesRows: boolean
  readonly isOwned: boolean
  readonly isWritable: boolean
}

/** A shard's server and the mover's role on it. */
export interface Server {
  readonly encoding: string
  readonly isStandby: boolean
  readonly isReadOnly: boolean
  readonly canSkipTriggers: boolean
  readonly hasLogicalWal: boolean
  /** If true, a subscription could acknowledge commits in place of a standby. */
  readonly acceptsAnyStandby: boolean
  readonly freeSlots: number
  readonly freeSenders: number
  /** How many more workers of subscriptions can run. It is 0 if none may copy a table. */
  readonly freeWorkers: number
  readonly hasUnlimitedSlots: boolean
  readonly canPublish: boolean
  readonly canSubscribe: boolean
  readonly version: number
}

const MOVED_SCOPES = [...MOVED_TABLES, { name: 'sharding' }].map(
  (each) => `'${featureScope(each)}'`,
)

/**
 * Changes with every migration, including each step of one that is not complete. Other features are
 * left out, because an older shard keeps the tables of one that the service has stopped using.
 */
export const SCHEMA_VERSION_SQL: string = `(
  select coalesce(string_agg(entry, ',' order by entry collate "C"), '') from (
    select scope || '/' || number || '/' || left(checksum, 8) as entry from hf.migration
    where not starts_with(scope, '${featureScope({ name: '' })}') or scope in (${MOVED_SCOPES.join(', ')})
    union all select file || '/' || done from hf.migration_progress) as applied)`

/**
 * Changes with the service's tables and columns, whichever tool has migrated them. Each transaction of a mover computes
 * it, so it uses a subquery: a join would read all of `pg_attribute`.
 */
export const COLUMNS_HASH_SQL: string = `(
  select sum((
    select sum(hashtextextended(concat_ws(' ', relname, attname, atttypid, atttypmod), 0))
    from pg_attribute
    where attrelid = c.oid and attnum > 0))::text
  from pg_class as c
  where relkind in ('r', 'p') and not relispartition and ${IS_SERVICE_RELATION_SQL})`

/** Changes with every restart and failover. */
export const SERVER_START_SQL = `extract(epoch from pg_postmaster_start_time())::text`

/** Returns the condition that a row belongs to one of the buckets. A row filter can contain it. */
export function inBuckets({ declared }: Table, buckets: readonly number[]): string {
  return `${declared.bucket} = any('{${buckets.join(',')}}'::int[])`
}

/** Describes the server. */
export async function readServer(tx: Transaction): Promise<Server | undefined> {
  const [server] = (await tx.query<Server>(SELECT_SERVER)).rows
  return (
    server && {
      ...server,
      canSkipTriggers: server.canSkipTriggers || (await hasGrantToSkipTriggers(tx)),
    }
  )
}

/** Describes those of the tables that exist, with referenced tables before referencing ones. */
export async function readTables(
  tx: Transaction,
  declared: readonly BucketTable[],
): Promise<readonly Table[]> {
  const { rows } = await tx.query<{ position: number; description: string }>(SELECT_TABLES, [
    declared.map(({ name }) => name.replace(/^hf\./, `${tx.schema}.`)),
    declared.map(({ column }) => column),
  ])
  const tables = declared.flatMap((table, index): Table[] => {
    const row = rows.find(({ position }) => position === index + 1)
    return row === undefined ? [] : [{ ...JSON.parse(row.description), declared: table }]
  })
  const { ordered, cyclic } = orderByReferences(tables)
  return [...ordered, ...cyclic]
}

/** Describes the service's sequences that only statements and triggers draw from. */
export async function readStandaloneSequences(tx: Transaction): Promise<readonly Sequence[]> {
  const { rows } = await tx.query<{ description: string }>(SELECT_STANDALONE_SEQUENCES)
  return rows.map(({ description }): Sequence => JSON.parse(description))
}

/** Sorts tables topologically. `cyclic` are those that a cycle of foreign keys leaves unsorted. */
export function orderByReferences(tables: readonly Table[]): {
  readonly ordered: readonly Table[]
  readonly cyclic: readonly Table[]
} {
  const ordered: Table[] = []
  let cyclic = tables
  for (let round = 0; round < tables.length; round += 1) {
    const remaining = new Set(cyclic.map(({ name }) => name))
    const isWaiting = ({ name, foreignKeys }: Table): boolean =>
      foreignKeys.some(({ child, parent }) => child === name && remaining.has(parent))
    ordered.push(...cyclic.filter((table) => !isWaiting(table)))
    cyclic = cyclic.filter(isWaiting)
  }
  return { ordered, cyclic }
}

const SELECT_SERVER = `
  select current_setting('server_encoding') as encoding, pg_is_in_recovery() as "isStandby",
    current_setting('default_transaction_read_only')::boolean as "isReadOnly",
    rolsuper as "canSkipTriggers",
    current_setting('wal_level') = 'logical' as "hasLogicalWal",
    current_setting('synchronous_standby_names') like '%*%' as "acceptsAnyStandby",
    (current_setting('max_replication_slots')::int - (select count(*) from pg_replication_slots))::int as "freeSlots",
    (current_setting('max_wal_senders')::int - (select count(*) from pg_stat_replication))::int as "freeSenders",
    case current_setting('max_sync_workers_per_subscription') when '0' then 0 else
      least(current_setting('max_logical_replication_workers')::int, current_setting('max_worker_processes')::int - 1)
        - (select count(pid) from pg_stat_subscription)::int end as "freeWorkers",
    current_setting('max_slot_wal_keep_size') = '-1' as "hasUnlimitedSlots",
    (rolsuper or rolreplication) and has_database_privilege(current_database(), 'create') as "canPublish",
    rolsuper or has_database_privilege(current_database(), 'create')
      and coalesce(pg_has_role(to_regrole('pg_create_subscription'), 'usage'), false) as "canSubscribe",
    current_setting('server_version_num')::int / 10000 as version
  from pg_roles where rolname = current_user`

const nameOf = (oid: string): string => `(
  select format('%I.%I', nspname, relname) from pg_class as named
  join pg_namespace on pg_namespace.oid = relnamespace where named.oid = ${oid})`

const columnOf = (table: string, number: string): string =>
  `(select quote_ident(attname) from pg_attribute where attrelid = ${table} and attnum = ${number})`

const COLUMN = `json_build_object('name', quote_ident(attname), 'isGenerated', attgenerated <> '')`

const OWN_COLUMNS = `pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped`

// `indkey` starts at 0, and ends with the columns of INCLUDE.
const INDEX_COLUMNS = `(indkey::int2[])[0:indnkeyatts - 1]`

// A partition that is created later inherits the primary key, but not the replica identity.
const IDENTITY_HAS_KEY = `not exists (
  select from pg_class as part where part.oid = any(tree.oids) and not (
    part.relreplident = 'f' and c.relkind = 'r' or exists (
      select from pg_index join pg_attribute on attrelid = indrelid and attnum = any(${INDEX_COLUMNS})
      where indrelid = part.oid and attname = wanted.key and indimmediate and case part.relreplident
        when 'i' then indisreplident and c.relkind = 'r' when 'n' then false else indisprimary end)))`

// Before PostgreSQL 18, REPLICA IDENTITY FULL ignores generated columns. The second condition on `tree.oids` lets
// PostgreSQL use the index of `pg_attribute`.
const IDENTITY_HAS_GENERATED = `exists (
  select from pg_class as part join pg_attribute on attrelid = part.oid and attgenerated <> '' and not attisdropped
  where part.oid = any(tree.oids) and attrelid = any(tree.oids) and case part.relreplident
    when 'f' then current_setting('server_version_num')::int >= 180000
    else exists (select from pg_index where indrelid = part.oid and attnum = any(${INDEX_COLUMNS})
      and case part.relreplident when 'i' then indisreplident else indisprimary end) end)`

const DEFINITION = `array(
    select format('column %s %s%s%s', attname, format_type(atttypid, atttypmod),
      case when attnotnull then ' not null' end, case when attgenerated <> '' then ' generated' end)
    from ${OWN_COLUMNS} order by attnum)
  || array(
    select case contype when 'c' then 'check ' || conname else pg_get_constraintdef(oid) end collate "C"
    from pg_constraint where conrelid = c.oid and conparentid = 0 and contype in ('c', 'f', 'p', 'u', 'x')
    order by 1)`

const FOREIGN_KEYS = `array(
  select json_build_object('name', conname, 'child', ${nameOf('conrelid')}, 'parent', ${nameOf('confrelid')},
    'childColumns', array(select ${columnOf('conrelid', 'own')} from unnest(conkey) as own),
    'matches', (
      select string_agg(format('child.%s = parent.%s', ${columnOf('conrelid', 'own')}, ${columnOf('confrelid', 'other')}), ' and ')
      from unnest(conkey, confkey) as pair(own, other)))
  from pg_constraint where contype = 'f' and conparentid = 0
    and (conrelid = any(tree.oids) or confrelid = any(tree.oids)) order by conname)`

const SEQUENCE_FIELDS = `'increment', seqincrement, 'cache', seqcache,
  'max', case when not seqcycle then seqmax::text end,
  'canUpdate', has_sequence_privilege(seqrelid, 'update') and has_sequence_privilege(seqrelid, 'select')`

const SELECT_STANDALONE_SEQUENCES = `
  select json_build_object('name', c.oid::regclass::text, ${SEQUENCE_FIELDS})::text as description
  from pg_sequence join pg_class as c on c.oid = seqrelid
  where ${IS_SERVICE_RELATION_SQL}
    and not exists (select from pg_depend
      where classid = 'pg_class'::regclass and objid = seqrelid and deptype in ('i', 'e'))
    and not exists (select from pg_depend
      where refclassid = 'pg_class'::regclass and refobjid = seqrelid and classid = 'pg_attrdef'::regclass)
  order by relname`

// An identity's sequence depends on its column. A default depends on its sequence.
const SEQUENCES = `array(
  select json_build_object('name', ${nameOf('seqrelid')}, 'column', ${columnOf('c.oid', 'used.number')},
    ${SEQUENCE_FIELDS})
  from pg_sequence join (
    select objid, refobjsubid from pg_depend
    where classid = 'pg_class'::regclass and refclassid = 'pg_class'::regclass and refobjid = c.oid and deptype = 'i'
    union
    select refobjid, (select adnum from pg_attrdef where oid = objid) from pg_depend
    where classid = 'pg_attrdef'::regclass and objid = any(array(select oid from pg_attrdef where adrelid = c.oid))
      and refclassid = 'pg_class'::regclass) as used(id, number) on used.id = seqrelid
  order by used.number)`

const SAFE_TRIGGERS = MOVED_TABLES.flatMap((each) => each.moveSafeTriggers ?? [])

const SELECT_TABLES = `
  select position::int, json_build_object(
    'name', ${nameOf('c.oid')},
    'key', (select ${COLUMN} from ${OWN_COLUMNS} and attname = wanted.key),
    'columns', array(select ${COLUMN} from ${OWN_COLUMNS} order by attnum),
    'leaves', array(
      select ${nameOf('part.oid')} from pg_class as part where part.oid = any(tree.oids) and relkind = 'r' order by 1),
    'definition', ${DEFINITION},
    'uniqueKeys', array(
      select to_json(array(select ${columnOf('indrelid', 'own')} from unnest(${INDEX_COLUMNS}) as own))
      from pg_index where indrelid = c.oid and indisunique),
    'foreignKeys', ${FOREIGN_KEYS},
    'sequences', ${SEQUENCES},
    'triggers', array(
      select json_build_object('name', tgname, 'firesOnReplica', tgenabled <> 'O') from pg_trigger
      where tgrelid = any(tree.oids) and not tgisinternal and tgenabled <> 'D' and tgparentid = 0
        and tgname <> all('{${FENCE_TRIGGERS.join()}}')
        and not (c.relnamespace = 'hf'::regnamespace and tgname = any('{${SAFE_TRIGGERS.join()}}')) order by tgname),
    'isTable', not exists (select from pg_class where oid = any(tree.oids) and relkind not in ('r', 'p')),
    'usesInheritance', c.relkind = 'r' and exists (select from pg_inherits where c.oid in (inhrelid, inhparent)),
    'isLogged', not exists (select from pg_class where oid = any(tree.oids) and relpersistence <> 'p'),
    'hasPrimaryKey', exists (select from pg_index where indrelid = c.oid and indisprimary and indimmediate),
    'identityHasKey', ${IDENTITY_HAS_KEY},
    'identityHasGenerated', ${IDENTITY_HAS_GENERATED},
    'hidesRows', exists (select from unnest(tree.oids) as part where row_security_active(part)),
    'isOwned', pg_has_role(c.relowner, 'usage'),
    'isWritable', (select bool_and(has_table_privilege(part, needed))
      from unnest(tree.oids) as part, unnest(array['select', 'insert', 'delete']) as needed))::text as description
  from unnest($1::text[], $2::text[]) with ordinality as wanted(name, key, position)
  join pg_class as c on c.oid = to_regclass(wanted.name),
  lateral (select c.oid || array(select relid::oid from pg_partition_tree(c.oid) where level > 0) as oids) as tree`
