/**
 * Finds the objects of a database through which the tenant role can reach other tenants' rows.
 *
 * The catalog does not say which rows belong to tenants. A table counts as holding them if it has
 * row-level security, can be written by the tenant role, has a column that names a tenant or that a policy reads, or
 * is Holdfast's own. So do its partitions, its parents and the tables with a foreign key to it.
 *
 * Invariants:
 *   opaque-objects-are-reported: An object that cannot be analyzed, such as a function or a foreign table, is reported.
 *     The functions of an extension are not, because the application can neither change nor mark them.
 *   only-comments-mark-intended-objects: Only a comment in the database marks an object as intended. The mark then
 *     arrives with the migration that creates the object, and also applies to the previous release.
 */
import type { Executor } from '../../core/db/connection.ts'
import type { Transaction } from '../../core/db/database.ts'

/** A database, or the transaction of a migration. */
export type Catalog = Executor & Pick<Transaction, 'queryAll'>

/** The result of `inspectTenantAccess`. */
export interface TenantAccess {
  /** One description for each object, such as `view all_notes reads note as postgres`. */
  readonly leaks: readonly string[]
  /** The tables that all tenants can read, and that do not appear to hold their rows. */
  readonly shared: readonly string[]
}

/** How to remove a leak. */
export const TENANT_LEAK_FIX: string =
  "In a migration, revoke the role's privilege, enable row-level security with a policy on holdfast.tenant, or " +
  "create the view with (security_invoker = true). If the access is intended, put 'holdfast:shared' in the " +
  "object's comment, as in: comment on table country is 'holdfast:shared' (docs/services/multi-tenancy.md)."

/** The query's estimated cost is high enough for JIT, which would take seconds to compile it. */
const WITHOUT_JIT = { text: `select set_config('jit', 'off', true)`, params: [], isSetting: true }

/** Reads the catalog and changes nothing. The role must exist. @throws HF_DB_* (effect none) */
export async function inspectTenantAccess(catalog: Catalog, role: string): Promise<TenantAccess> {
  const [, result] = await catalog.queryAll([WITHOUT_JIT, { text: INSPECT, params: [role] }])
  // The query determines the row type.
  const rows = (result?.rows ?? []) as readonly { text: string; isLeak: boolean }[]
  return {
    leaks: rows.filter(({ isLeak }) => isLeak).map(({ text }) => text),
    shared: rows.filter(({ isLeak }) => !isLeak).map(({ text }) => text),
  }
}

const isUnmarked = (oid: string, catalog: string): string =>
  `coalesce(obj_description(${oid}, '${catalog}'), '') not like '%holdfast:shared%'`

/** The tables and views outside of PostgreSQL's own schemas. */
const RELATION = `
  select c.oid, relkind, relowner, relrowsecurity, relforcerowsecurity,
    nspname ~ '^hf(_|$)' and relname <> 'accepted_token' as is_framework,
    coalesce((select option_value::boolean from pg_options_to_table(reloptions)
      where option_name = 'security_invoker'), false) as is_invoker,
    has_any_column_privilege((select oid from tenant), c.oid, 'select') as is_readable,
    has_any_column_privilege((select oid from tenant), c.oid, 'insert, update')
      or has_table_privilege((select oid from tenant), c.oid, 'delete') as is_writable,
    exists (select from of_extension where classid = 'pg_class'::regclass and objid = c.oid) as is_from_extension,
    ${isUnmarked('c.oid', 'pg_class')} as is_unmarked,
    case when relispartition then 'partition ' when relkind = 'v' then 'view '
      when relkind = 'm' then 'materialized view ' when relkind = 'f' then 'foreign table '
      else 'table ' end || c.oid::regclass::text as name
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where relkind in ('r', 'p', 'v', 'm', 'f') and nspname !~ '^(pg_|information_schema$)'`

/** The objects that belong to an extension. */
const OF_EXTENSION = `select classid, objid from pg_depend where deptype = 'e'`

/** A policy checks the tenant in each of its conditions, through a function, or through another protected table. */
const POLICY = `
  select p.*, coalesce(pg_get_expr(polqual, polrelid), 'false') ~* 'holdfast[.]tenant|^false$'
      and coalesce(pg_get_expr(polwithcheck, polrelid), 'false') ~* 'holdfast[.]tenant|^false$'
    or not ${isUnmarked('p.oid', 'pg_policy')}
    or exists (select from pg_depend d
      left join pg_proc f on refclassid = 'pg_proc'::regclass and f.oid = refobjid
      left join pg_class c on refclassid = 'pg_class'::regclass and c.oid = refobjid
      where classid = 'pg_policy'::regclass and objid = p.oid
        and (c.relrowsecurity and c.oid <> polrelid
          or pg_get_functiondef(case when prokind = 'f' then f.oid end) ~* 'holdfast[.]tenant')) as checks_tenant
  from pg_policy p
  where polqual is not null or polwithcheck is not null and (polpermissive or polcmd = 'a')`

/** The relations that hold tenants' rows. */
const HELD = `
  select oid from relation r
  where relkind <> 'v' and (relrowsecurity or relkind = 'f' or is_framework
    or is_writable and is_unmarked and not is_from_extension or exists (
    select from pg_attribute where attrelid = r.oid and (attname ~* 'tenant' or attname in (
      select a.attname from pg_depend join policy on policy.oid = objid and checks_tenant
        join pg_attribute a on (a.attrelid, a.attnum) = (refobjid, refobjsubid)
      where classid = 'pg_policy'::regclass and refobjid = polrelid and a.attname <> 'id'))))
  union
  select link.target from held join (
    select inhparent, inhrelid from pg_inherits union all select inhrelid, inhparent from pg_inherits
    union all select confrelid, conrelid from pg_constraint where contype = 'f') as link(source, target)
  on link.source = held.oid`

const appliesTo = (policy: string): string =>
  `exists (select from unnest(${policy}.polroles) as named
     where case when named = 0 then true else pg_has_role(a.oid, named, 'usage') end)`

/** The pairs of a relation and a role that sees all of its rows, with the reason. */
const EXPOSED = `
  select r.oid as relation, a.oid as actor, case
    when relkind in ('m', 'f') then 'cannot have row-level security'
    when not relrowsecurity then 'does not enable row-level security'
    when rolsuper or rolbypassrls then 'does not restrict a superuser or a role with BYPASSRLS'
    when not relforcerowsecurity and pg_has_role(a.oid, relowner, 'usage') then 'does not restrict its owner'
    else (select 'has policies that do not check holdfast.tenant: ' || string_agg(polname, ', ' order by polname)
      from policy p where polrelid = r.oid and polpermissive and not checks_tenant and ${appliesTo('p')}
        and not exists (select from policy q where q.polrelid = r.oid and not q.polpermissive
          and q.checks_tenant and q.polcmd in ('*', p.polcmd) and ${appliesTo('q')})) end as reason
  from relation r join held using (oid), pg_roles a
  where is_unmarked and a.oid in (select oid from tenant union select relowner from relation
    union select proowner from pg_proc where prosecdef)`

/** What each view and rule refers to. */
const REFERENCE = `
  select w.oid as rule, rulename, ev_type, ev_class as source, refobjid as target
  from pg_rewrite w join relation r on r.oid = ev_class
    join pg_depend on classid = 'pg_rewrite'::regclass and objid = w.oid and deptype = 'n'
  where refclassid in ('pg_class'::regclass, 'pg_proc'::regclass)
    and (refobjid <> ev_class or ev_type <> '1')`

/**
 * What the role reaches through views and rules, and as which role. A materialized view stores what
 * one role once saw, so there is no role behind it.
 */
const REACHED = `
  select case when ev_type = '1' then name else format('rule %I on %s', rulename, name) end as entry, target,
    case when relkind = 'm' then null when is_invoker and ev_type = '1' then t.oid else relowner end as actor
  from reference join relation r on r.oid = source, tenant t
  where case when ev_type = '1' then is_unmarked else ${isUnmarked('rule', 'pg_rewrite')} end
    and case ev_type when '1' then is_readable or is_writable
      when '2' then has_any_column_privilege(t.oid, r.oid, 'update')
      when '3' then has_any_column_privilege(t.oid, r.oid, 'insert')
      else has_table_privilege(t.oid, r.oid, 'delete') end
  union
  select entry, reference.target,
    case when relkind = 'm' or actor is null then null when is_invoker then t.oid else relowner end
  from reached join relation r on r.oid = reached.target and is_unmarked
    join reference on source = r.oid and ev_type = '1', tenant t`

/** The application's unmarked functions. */
const ROUTINE = `
  select p.oid, proowner, pronamespace,
    prorettype in ('trigger'::regtype, 'event_trigger'::regtype) as is_trigger,
    prosecdef and exists (select from exposed
      where actor = proowner and has_any_column_privilege(actor, exposed.relation, 'select')) as is_privileged
  from pg_proc p join pg_namespace n on n.oid = pronamespace
  where (prosecdef or prorettype = 'trigger'::regtype)
    and nspname !~ '^(pg_|hf(_|$))'
    and ${isUnmarked('p.oid', 'pg_proc')}
    and not exists (select from of_extension where classid = 'pg_proc'::regclass and objid = p.oid)`

/**
 * The triggers that the role can fire, and that run as another role. Before PostgreSQL 18, a deferred trigger runs as
 * the role that commits, which is the service's own.
 */
const PRIVILEGED_TRIGGERS = `
  select format('function %s runs as %s in the trigger %I on %s', f.oid::regprocedure,
    case when is_privileged then proowner::regrole::text else 'the role that commits' end, tgname, name), true
  from pg_trigger join relation r on r.oid = tgrelid join routine f on f.oid = tgfoid
  where is_writable
    and tgenabled <> 'D'
    and (is_privileged or tgdeferrable and current_setting('server_version_num')::int < 180000)`

/** Row-level security does not apply to TRUNCATE. An owner's table is reported for that reason instead. */
const TRUNCATABLE = `
  select name || ' can be truncated, which deletes the rows of every tenant', true
  from relation r, tenant t
  where relrowsecurity
    and is_unmarked
    and has_table_privilege(t.oid, r.oid, 'truncate')
    and not pg_has_role(t.oid, relowner, 'usage')`

const INSPECT = `
  with recursive tenant as (select oid from pg_roles where rolname = $1), of_extension as (${OF_EXTENSION}),
    relation as (${RELATION}), policy as (${POLICY}), held as (${HELD}),
    exposed as (select * from (${EXPOSED}) as pairs where reason is not null),
    reference as (${REFERENCE}), reached as (${REACHED}), routine as (${ROUTINE})
  select name || ' ' || reason as text, true as "isLeak"
  from exposed join relation r on r.oid = exposed.relation join tenant t on t.oid = actor
  where is_readable or is_writable
  union
  select format('%s reads %s as %s', entry, string_agg(distinct target::regclass::text, ', '),
    string_agg(distinct actor::regrole::text, ', ')), true
  from reached join exposed using (actor), tenant t
  where exposed.relation = target and actor <> t.oid group by entry
  union
  select entry || ' exposes a stored result that may include every tenant', true from reached
  where actor is null and (target in (select oid from held join relation using (oid) where is_unmarked)
    or target not in (select oid from relation))
  union
  select format('function %s is security definer, and runs as %s', p.oid::regprocedure, proowner::regrole), true
  from routine p, tenant t
  where is_privileged and not is_trigger
    and has_function_privilege(t.oid, p.oid, 'execute')
    and (has_schema_privilege(t.oid, pronamespace, 'usage') or p.oid in (select target from reached))
  union ${PRIVILEGED_TRIGGERS}
  union ${TRUNCATABLE}
  union
  select oid::regclass::text, false from relation
  where is_readable and relkind in ('r', 'p') and oid not in (select oid from held)
  order by 1`
