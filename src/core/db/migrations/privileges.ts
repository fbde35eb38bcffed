/**
 * Compares the privileges of a service's role with those that it needs (docs/services/postgres.md).
 */
import type { Database } from '../database.ts'

/** The result of `inspectPrivileges`. */
export interface Privileges {
  readonly role: string
  /** The schema of Holdfast's tables. */
  readonly schema: string
  /** True if the role may create tables in that schema, or the schema itself if it is missing. */
  readonly canMigrate: boolean
  /** The statements that would grant what the role lacks on Holdfast's existing tables. */
  readonly missing: readonly string[]
  /** The attributes that the role does not need, such as `SUPERUSER`. */
  readonly excess: readonly string[]
}

/** Reads the catalog and changes nothing. @throws HF_DB_* (effect none) */
export async function inspectPrivileges(database: Database): Promise<Privileges> {
  return database.transaction({ timeoutMs: 10_000, readOnly: true }, async (tx) => {
    const { schema } = tx
    const [row] = (await tx.query<Row>(INSPECT, [schema])).rows
    const { role = '', canMigrate = false, excess = [], missing = [] } = row ?? {}
    const grants = missing.map((what) => `grant ${what} ${schema} to ${role}`)
    return { role, schema, canMigrate, missing: grants, excess }
  })
}

type Row = Omit<Privileges, 'schema'>

const INSPECT = `
  select quote_ident(current_user) as role,
    coalesce(has_schema_privilege(n.oid, 'create'),
      has_database_privilege(current_database(), 'create')) as "canMigrate",
    array_remove(array[
      case when rolsuper then 'SUPERUSER' end,
      case when rolreplication then 'REPLICATION' end,
      case when rolbypassrls then 'BYPASSRLS' end], null) as excess,
    array_remove(array[
      case when not has_schema_privilege(n.oid, 'usage') then 'usage on schema' end,
      case when exists (
        select from pg_class c, unnest(array['select', 'insert', 'update', 'delete']) as needed
        where relnamespace = n.oid and (relkind = 'r' or relkind = 'v' and needed = 'select')
          and not has_table_privilege(c.oid, needed))
        then 'select, insert, update, delete on all tables in schema' end,
      case when exists (
        select from pg_class c, unnest(array['usage', 'select']) as needed
        where relnamespace = n.oid
          and case when relkind = 'S' then not has_sequence_privilege(c.oid, needed) end)
        then 'usage, select on all sequences in schema' end,
      case when exists (
        select from pg_proc p where pronamespace = n.oid and not has_function_privilege(p.oid, 'execute'))
        then 'execute on all functions in schema' end], null) as missing
  from pg_roles left join pg_namespace n on nspname = $1
  where rolname = current_user`

/** A table, view or sequence of the application that the role cannot use. */
export interface UnusableTable {
  readonly name: string
  /** The statement that would make it usable. */
  readonly grant: string
}

/**
 * Lists the tables in the service's schema on which the role has no privilege at all, and the
 * sequences that it lacks for its inserts. Fewer privileges can be deliberate, as for an append-only
 * table. Those of a role that it can switch to, such as the tenant role, count too.
 *
 * @throws HF_DB_* (effect none)
 */
export async function findUnusableTables(database: Database): Promise<readonly UnusableTable[]> {
  const options = { timeoutMs: 10_000, readOnly: true }
  return (await database.transaction(options, (tx) => tx.query<UnusableTable>(UNUSABLE))).rows
}

// Only a migration tool uses its history table. A serial column's sequence has the dependency 'a'.
const UNUSABLE = `
  with own as (select oid from pg_roles where pg_has_role(oid, 'member'))
  select name, format('grant %s on %s to %I', case relkind when 'S' then 'usage, select'
    when 'v' then 'select' when 'm' then 'select' else 'select, insert, update, delete' end,
    name, current_user) as "grant"
  from pg_class c join pg_namespace n on n.oid = relnamespace,
    format('%I.%I', nspname, relname) as name
  where nspname = current_schema() and not relispartition
    and relname !~ '^(_prisma_migrations|__drizzle_migrations|flyway_schema_history|schema_migrations|(knex_migrations|kysely_migration)(_lock)?)$'
    and not exists (select from pg_depend
      where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
    and case
      when relkind in ('r', 'p', 'v', 'm', 'f') then not exists (select from own
        where has_any_column_privilege(own.oid, c.oid, 'select, insert, update')
          or has_table_privilege(own.oid, c.oid, 'delete'))
      when relkind = 'S' then
        not exists (select from own where has_sequence_privilege(own.oid, c.oid, 'usage, update'))
        and exists (select from pg_depend, own
          where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'a'
            and has_any_column_privilege(own.oid, refobjid, 'insert'))
      end
  order by name limit 100`
