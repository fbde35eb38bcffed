/**
 * Decides which tables and sequences of a database belong to the service (ADR 0080).
 *
 * A database can also hold other services, extensions and the tables of its provider. The conditions
 * use the privileges of the service's roles, so the service and a mover get the same answer.
 */

const INBOX = `to_regclass('hf.inbox')`

/** Selects the roles that run or migrate the service. Every superuser has the privilege, so it proves nothing. */
export const SERVICE_ROLES_SQL: string = `
  select oid from pg_roles
  where oid = (select relowner from pg_class where oid = ${INBOX})
    or not rolsuper and rolname !~ '^pg_' and has_table_privilege(oid, ${INBOX}, 'insert')`

const FRAMEWORK_SCHEMAS = `
  select nspname from pg_namespace join pg_class on relnamespace = pg_namespace.oid
  where nspname ~ '^hf(_[a-z0-9_]+)?$' and relname in ('migration', 'owner')`

const isInExtension = (catalog: string, oid: string): string => `exists (
  select from pg_depend where classid = '${catalog}'::regclass and objid = ${oid} and deptype = 'e')`

const FOREIGN_SCHEMAS = `
  select oid from pg_namespace as n
  where nspname ~ '^pg_' or nspname = 'information_schema'
    or nspname in (${FRAMEWORK_SCHEMAS}) or ${isInExtension('pg_namespace', 'n.oid')}
    or case n.nspname when 'public' then 'hf' else 'hf_' || n.nspname end in (${FRAMEWORK_SCHEMAS}
      and relnamespace <> (select relnamespace from pg_class where oid = ${INBOX}))`

/**
 * The condition that `c`, a table or sequence in `pg_class`, is the service's. It is if it is in the
 * service's schema, or if the service can write to it and its schema belongs to nothing else.
 */
export const IS_SERVICE_RELATION_SQL: string = `(not ${isInExtension('pg_class', 'c.oid')} and case
  when c.relnamespace = (select oid from pg_namespace where nspname = current_schema()) then true
  when c.relnamespace in (${FOREIGN_SCHEMAS}) then false
  else exists (select from unnest(array(${SERVICE_ROLES_SQL})) as writer where case c.relkind
    when 'S' then has_sequence_privilege(writer, c.oid, 'usage, update')
    else has_any_column_privilege(writer, c.oid, 'insert, update') end) end)`
