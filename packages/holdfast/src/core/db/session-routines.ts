/**
 * Finds the functions and procedures of a database that can leave something in a session.
 *
 * A trigger, a view or a policy can call one without a trace in the statement. Most databases have none, and their
 * transactions then need no cleanup.
 */

/** How long it is believed that a database has no such routine, in milliseconds. */
export const ROUTINES_KNOWN_MS = 10_000

/** The first group is the name in a call of `set_config`, and the second the name in a SET. */
export const SESSION_STATE_PATTERN: string = [
  String.raw`\yset_config\s*\(\s*(?:'+([\w.]+)')?(?=[^;]*,\s*false\s*\))`,
  String.raw`\y(?:re)?set\s+(?:session\s+)?(?!role\s*=)([\w.]+)`,
  String.raw`\ycreate\s+(?:local\s+)?temp(?![^;]*\yon\s+commit\s+drop\y)`,
  String.raw`\ypg_(?:try_)?advisory_lock|\ylisten\s|\ywith\s+hold\y`,
].join('|')

/**
 * Returns a query with a row for each place in a routine that can change its session. `name` is the setting, or null
 * for any other state and for a setting whose name is computed.
 *
 * @param pattern - The parameter that holds `SESSION_STATE_PATTERN`.
 */
export function selectSessionRoutines(pattern: string): string {
  return `
    select distinct name
    from pg_catalog.pg_proc as routine,
      regexp_matches(coalesce(pg_get_function_sqlbody(routine.oid), prosrc), ${pattern}::text, 'gi') as found,
      lateral (
        select case lower(found[2])
          when 'time' then 'timezone'
          when 'schema' then 'search_path'
          when 'authorization' then 'session_authorization'
          else lower(coalesce(found[1], found[2]))
        end as name
      ) as setting
    -- Lower numbers belong to PostgreSQL itself.
    where routine.oid >= 16384
      and pronamespace::regnamespace::text !~ '^(pg_catalog$|citus|hf(_|$))'
      -- This rules out SET LOCAL, and the columns in a SET clause.
      and (found[2] is null or name like '%.%' or name in (select lower(known.name) from pg_catalog.pg_settings as known)
        or name in ('role', 'session_authorization'))`
}
