/**
 * The check of `holdfast doctor` for tables that other roles can reach.
 */
import type { Database } from '../../core/db/database.ts'
import type { Service } from '../../services/model/service.ts'
import { fail, pass, type Verdict } from './check.ts'
import { readRows } from './read-rows.ts'

/** PUBLIC, and the roles as which Supabase and PostgREST serve requests from the internet. */
const OPEN_ROLES = new Set(['public', 'anon', 'authenticated', 'web_anon'])

const LISTED_MAX = 5

// Row-level security leaves the decision to its policies. The table's owner and its members are the service's own.
const EXPOSED = `
  select role, count(*)::int as count, array_to_string((array_agg(name order by name))[:${LISTED_MAX}], ', ') as tables
  from (select oid, relnamespace, relowner, relnamespace::regnamespace || '.' || relname as name from pg_class
    where relkind in ('r', 'p', 'v', 'm') and not relrowsecurity and not relispartition
      and relnamespace in (to_regnamespace(quote_ident(current_schema())), to_regnamespace(split_part('hf.job', '.', 1)))
      and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = pg_class.oid and deptype = 'e')) as relation,
    lateral (select 'public' as role union all
      select rolname::text from pg_roles
      where not rolsuper and rolname !~ '^pg_' and rolname not in (current_user, session_user, $1)
        and not pg_has_role(pg_roles.oid, relowner, 'member')) as other
  where has_schema_privilege(role, relnamespace, 'usage')
    and (has_any_column_privilege(role, relation.oid, 'select, insert, update') or has_table_privilege(role, relation.oid, 'delete, truncate'))
  group by role order by role`

/** Fails if a role that is open to everyone can reach the service's tables or Holdfast's, and names any other that can. */
export async function checkExposure(database: Database, { tenancy }: Service): Promise<Verdict> {
  type Row = { role: string; count: number; tables: string }
  const rows = await readRows<Row>(database, EXPOSED, [tenancy?.role ?? ''])
  const describe = (selected: readonly Row[]): string =>
    selected
      .map(
        ({ role, count, tables }) =>
          `'${role}' can reach ${tables}${count > LISTED_MAX ? ` and ${count - LISTED_MAX} more` : ''}`,
      )
      .join('; ')
  const open = rows.filter(({ role }) => OPEN_ROLES.has(role))
  if (open.length === 0) return pass(describe(rows) || 'no other role can reach the tables')
  return fail(
    describe(open),
    'Revoke these privileges and the default privileges that grant them, or enable row-level security on the tables.',
  )
}
