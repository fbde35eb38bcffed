/**
 * Lets sessions run as ordinary roles, so that privileges and row-level security apply to them.
 *
 * Invariants:
 *   roles-limit-privileges: A connection whose user is an ordinary role of the database has only that role's
 *     privileges.
 *   simulator-statements-ignore-roles: The simulator's own statements succeed whichever role the current session has.
 */
import { execute, type QueryRunner } from './execute.ts'

/** The role that PGlite starts with. */
export const SUPERUSER = 'postgres'

/** Tables without a policy do not count: graphile-worker, for one, uses them to keep out all but their owner. */
const CATALOG_SQL = `
  select array(select rolname::text from pg_roles where rolsuper) as superusers,
    array(select rolname::text from pg_roles where not rolsuper) as others,
    exists (select from pg_policy join pg_class on pg_class.oid = polrelid where relrowsecurity)
      as has_row_security,
    (select coalesce(json_agg(json_build_array(rolname, setting) order by setrole <> 0, setdatabase <> 0), '[]')
     from pg_db_role_setting left join pg_roles on pg_roles.oid = setrole, unnest(setconfig) as setting
     where setdatabase in (0, (select oid from pg_database where datname = current_database()))) as defaults`

/** A false match costs only one query. */
const MAY_CHANGE_CATALOG = /\b(?:create|alter|drop)\b.*\b(?:role|user|security|policy|database)\b/is

/**
 * How a connection runs. `unknown` means that its role does not exist although policies do, so
 * running it as the superuser could hide a bug.
 */
export type Login = 'superuser' | 'role' | 'unknown'

/** The roles of one database. They are read between transactions, and take no simulated time. */
export class RoleCatalog {
  readonly #peek: (text: string) => readonly Record<string, unknown>[] | undefined
  #row: Record<string, unknown> | undefined
  #isStale = true

  /** `peek` returns `undefined` while a transaction is open. */
  constructor(peek: (text: string) => readonly Record<string, unknown>[] | undefined) {
    this.#peek = peek
  }

  /** Records a statement that a program has run. */
  onStatement(text: string): void {
    this.#isStale ||= MAY_CHANGE_CATALOG.test(text)
    if (this.#row !== undefined) this.refresh()
  }

  /** Reads the roles if they may have changed. */
  refresh(): void {
    const [row] = (this.#isStale ? this.#peek(CATALOG_SQL) : undefined) ?? []
    if (row === undefined) return
    this.#row = row
    this.#isStale = false
  }

  /** Returns what ALTER DATABASE and ALTER ROLE have set for the sessions of this user. */
  findDefaults(user: string): ReadonlyMap<string, string> {
    const role = this.findLogin(user) === 'role' ? user : SUPERUSER
    const all = this.#row?.['defaults']
    const entries: readonly (readonly [string | null, string])[] = Array.isArray(all) ? all : []
    return new Map(
      entries
        .filter(([owner]) => owner === null || owner === role || owner === user)
        .map(([, setting]) => {
          const [name = '', value = ''] = setting.split(/=(.*)/s)
          return [name.toLowerCase(), value]
        }),
    )
  }

  /** Returns how a connection of this user runs (roles-limit-privileges). */
  findLogin(user: string): Login {
    const { superusers, others, has_row_security: hasRowSecurity } = this.#row ?? {}
    if (Array.isArray(others) && others.includes(user)) return 'role'
    const isSuperuser = Array.isArray(superusers) && superusers.includes(user)
    return isSuperuser || hasRowSecurity !== true ? 'superuser' : 'unknown'
  }
}

/** The role of a service's connections, if they must not be the superuser's. */
export const OWNER = 'holdfast_owner'

/**
 * Creates `OWNER`. It inherits the ownership of everything that the migrations created, but not the
 * superuser's exemption from forced policies. Views and `security definer` routines run as their
 * owner, so they get the new role as well. Objects with an OID below 16384 are built in.
 */
export const CREATE_OWNER_SQL: string = `
  create role ${OWNER} in role ${SUPERUSER};
  do $$ declare object text; begin
    for object in
      select format('routine %s', oid::regprocedure) from pg_proc
      where prosecdef and proowner = '${SUPERUSER}'::regrole and oid >= 16384
      union all
      select format('table %s', oid::regclass) from pg_class
      where relkind in ('v', 'm') and relowner = '${SUPERUSER}'::regrole and oid >= 16384
    loop
      execute format('alter %s owner to ${OWNER}', object);
    end loop;
  end $$`

/** Returns a row if a table's policies apply to its owner. */
export const FORCED_POLICIES_SQL =
  'select from pg_class where relrowsecurity and relforcerowsecurity limit 1'

/** Matches a statement that changes the current role. */
export const CHANGES_ROLE: RegExp =
  /\bset\s+(?:(?:local|session)\s+)?(?:role|session\s+authorization)\b|\bset_config\s*\(\s*'role'/i

const IDENTITY_SQL = `select session_user::text as login, current_setting('role') as role`
const SET_IDENTITY_SQL = `select set_config('session_authorization', $1, $3), set_config('role', $2, $3)`

/** Returns a runner whose statements run as the superuser (simulator-statements-ignore-roles). */
export function createSuperuserRunner(
  run: QueryRunner,
  backend: { readonly usesRoles: () => boolean; readonly isInTransaction: () => boolean },
): QueryRunner {
  return (query, context) => {
    if (!backend.usesRoles()) return run(query, context)
    const [{ login, role } = {}] = run({ text: IDENTITY_SQL, params: [] }).rows
    if (login === SUPERUSER && role === 'none') return run(query, context)
    const isLocal = backend.isInTransaction()
    run({ text: SET_IDENTITY_SQL, params: [SUPERUSER, 'none', isLocal] })
    try {
      return run(query, context)
    } finally {
      // This fails only in an aborted transaction, whose end restores the role.
      execute(run, { text: SET_IDENTITY_SQL, params: [login, role, isLocal] })
    }
  }
}
