/**
 * Finds the objects of a database through which the tenant role can reach other tenants' rows.
 *
 * The catalog does not say which rows belong to tenants. A table counts as holding them if it has
 * row-level security, has a column that names a tenant or that a policy reads, or is Holdfast's own.
 * So do its partitions, its parents and the tables with a foreign key to it.
 *
 * Invariants:
 *   opaque-objects-are-reported: An object that cannot be analyzed, such as a function or a foreign table, is reported.
 *   only-comments-mark-intended-objects: Only a comment in the database marks an object as intended. The mark then
 *     arrives with the migration that creates the object, and also applies to the previous release.
 */
import type { Database } from '../../core/db/database.ts'

/** The result of `inspectTenantAccess`. */
export interface TenantAccess {
  /** One description for each object, such as `view all_notes reads note as postgres`. */
  readonly leaks: readonly string[]
  /** The tables that all tenants can read, and that do not appear to hold their rows. */
  readonly shared: readonly string[]
}

/** How to remove a leak. */
export const TENANT_LEAK_FIX =
  "Revoke the role's privilege, enable row-level security with a policy on holdfast.tenant, or create the view with (security_invoker = true). If the access is intended, put 'holdfast:shared' in the object's comment (docs/services/multi-tenancy.md)."

/** The query's estimated cost is high enough for JIT, which would take seconds to compile it. */
const WITHOUT_JIT = { text: `select set_config('jit', 'off', true)`, params: [], isSetting: true }

/** Reads the catalog and changes nothing. The role must exist. @throws HF_DB_* (effect none) */
export async function inspectTenantAccess(database: Database, role: string): Promise<TenantAccess> {
  const [, result] = await database.queryAll([WITHOUT_JIT, { text: INSPECT, params: [role] }])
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
    ${isUnmarked('c.oid', 'pg_class')} as is_unmarked,
    case when relispartition then 'partition ' when relkind = 'v' then 'view '
      when relkind = 'm' then 'materialized view ' when relkind = 'f' then 'foreign table '
      else 'table ' end || c.oid::regclass::text as name
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where relkind in ('r', 'p', 'v', 'm', 'f') and nspname !~ '^(pg_|information_schema$)'`

/** A policy checks the tenant itself, through a function, or through another protected table. */
const POLICY = `
  select p.*, pg_get_expr(polqual, polrelid) ~* 'holdfast[.]tenant|^false$'
    or not ${isUnmarked('p.oid', 'pg_policy')}
    or exists (select from pg_depend d
      left join pg_proc f on refclassid = 'pg_proc'::regclass and f.oid = refobjid
      left join pg_class c on refclassid = 'pg_class'::regclass and c.oid = refobjid
      where classid = 'pg_policy'::regclass and objid = p.oid
        and (c.relrowsecurity and c.oid <> polrelid
          or pg_get_functiondef(case when prokind = 'f' then f.oid end) ~* 'holdfast[.]tenant')) as checks_tenant
  from pg_policy p where polqual is not null`

/** The relations that hold tenants' rows. */
const HELD = `
  select oid from relation r
  where relkind <> 'v' and (relrowsecurity or relkind = 'f' or is_framework or exists (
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
    and case ev_type when '1' then is_readable
      when '2' then has_any_column_privilege(t.oid, r.oid, 'update')
      when '3' then has_any_column_privilege(t.oid, r.oid, 'insert')
      else has_table_privilege(t.oid, r.oid, 'delete') end
  union
  select entry, reference.target,
    case when relkind = 'm' or actor is null then null when is_invoker then t.oid else relowner end
  from reached join relation r on r.oid = reached.target and is_unmarked
    join reference on source = r.oid and ev_type = '1', tenant t`

const INSPECT = `
  with recursive tenant as (select oid from pg_roles where rolname = $1),
    relation as (${RELATION}), policy as (${POLICY}), held as (${HELD}),
    exposed as (select * from (${EXPOSED}) as pairs where reason is not null),
    reference as (${REFERENCE}), reached as (${REACHED})
  select name || ' ' || reason as text, true as "isLeak"
  from exposed join relation r on r.oid = exposed.relation and is_readable join tenant t on t.oid = actor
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
  from pg_proc p join pg_namespace n on n.oid = pronamespace, tenant t
  where prosecdef and nspname !~ '^(pg_|hf(_|$))' and ${isUnmarked('p.oid', 'pg_proc')}
    and prorettype not in ('trigger'::regtype, 'event_trigger'::regtype)
    and has_function_privilege(t.oid, p.oid, 'execute')
    and (has_schema_privilege(t.oid, n.oid, 'usage') or p.oid in (select target from reached))
    and exists (select from exposed
      where actor = proowner and has_any_column_privilege(actor, exposed.relation, 'select'))
  union
  select oid::regclass::text, false from relation
  where is_readable and relkind in ('r', 'p') and oid not in (select oid from held)
  order by 1`
