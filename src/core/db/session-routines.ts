/**
 * Finds the functions and procedures of a database that can leave something in a session.
 *
 * A trigger, a view or a policy can call one without a trace in the statement. Most databases have none, and their
 * transactions then need no cleanup.
 *
 * Invariants:
 *   scan-locks-only-catalogs: The scan never waits for a table of the application. So it reads the stored parse tree of
 *     a SQL-standard body, because `pg_get_function_sqlbody` locks each table that the body names.
 *   scan-follows-a-change: A check reads the bodies only if a row of pg_proc has changed since the last one.
 *
 * Rejected: a check in every transaction, which would add about a millisecond for each 1,000 routines.
 */

/** How long the result of a check is believed, in milliseconds. */
const KNOWN_MS = 10_000

/** Stands for any state other than a setting, and for a setting whose name is computed. */
export const OTHER_STATE = '*'

/** Matches text whose parentheses are balanced, up to four levels deep. */
const BALANCED = String.raw`(?:[^()]|\(`.repeat(4) + '[^()]*' + String.raw`\))*`.repeat(4)

/** Matches each source that `SOURCE_PATTERN` must see, much faster. It omits the SET clause of most updates. */
const CANDIDATE_PATTERN = [
  String.raw`(?:^|[^\w\s]|--[^\n]*\n|\\[nt]|begin|then|else|loop)\s*(?:re)?set\s`,
  String.raw`set_config|(?:create|local)\s+temp|advisory_lock|listen\s|with\s+hold`,
].join('|')

/** The first group is the name in a call of `set_config` that may not be local, and the second the name in a SET. */
const SOURCE_PATTERN = [
  String.raw`\yset_config\s*\((?!${BALANCED},\s*(?:true|'+t(?:rue)?'+)\s*(?:::\s*bool\w*\s*)?\))\s*(?:'+([\w.]+)')?`,
  String.raw`\y(?:re)?set\s+(?:session\s+)?(?!role\s*=)([\w.]+)`,
  String.raw`\ycreate\s+(?:local\s+)?temp(?![^;]*\yon\s+commit\s+drop\y)`,
  String.raw`\ypg_(?:try_)?advisory_lock|\ylisten\s|\ywith\s+hold\y`,
].join('|')

/**
 * Matches the same in a parse tree, which can only call functions. Their numbers never change: 2078 is `set_config`,
 * and the others take advisory locks. The group has the bytes of the setting's name, after the four of its length.
 */
const TREE_PATTERN = [
  String.raw`:funcid 2078 [^(]*\((?!${BALANCED}:constvalue 1 \[ 1 [0 ]*\]\}\))` +
    String.raw`(?:(?:\{RELABELTYPE :arg )?\{CONST [^}]*\[ (?:-?\d+ ){4}((?:\d\d |1[01]\d |12[0-2] )+)\])?`,
  ':funcid 288[0-36-9] ',
].join('|')

/** Lower numbers belong to PostgreSQL itself. */
const IS_ADDED = 'oid >= 16384'

/**
 * Returns an expression for a `RoutineCheck`.
 *
 * @param first - The number of the first of the parameters that `SessionRoutines.checkParams` returns.
 */
export function selectRoutineCheck(first: number): string {
  const [version, names, candidate, source, tree] = [0, 1, 2, 3, 4].map(
    (index) => `$${first + index}::text`,
  )
  return `(
    -- The routines that have a body. The languages 12 and 13 are internal and C.
    with routine as (
      select prosrc, prosqlbody
      from pg_catalog.pg_proc
      where ${IS_ADDED}
        and prolang not in (12, 13)
        and pronamespace::regnamespace::text !~ '^(pg_catalog$|citus|hf(_|$))'
    ),
    -- Each place in a source that may change the session.
    in_source as (
      select distinct found[2] is not null as is_set,
        case lower(found[2])
          when 'time' then 'timezone'
          when 'schema' then 'search_path'
          when 'authorization' then 'session_authorization'
          else lower(coalesce(found[1], found[2]))
        end as name
      from routine, regexp_matches(prosrc, ${source}, 'gi') as found
      where prosrc ~* ${candidate}
    ),
    -- The settings that routines change, and null for any other state.
    changed as (
      select name
      from in_source
      -- This rules out SET LOCAL, and the columns in a SET clause.
      where not is_set
        or name like '%.%'
        or name in ('role', 'session_authorization')
        or name in (select lower(known.name) from pg_catalog.pg_settings as known)
      union
      select (
        select substring(lower(string_agg(chr(code::int), '' order by place)) from '^[a-z0-9_.]+$')
        from string_to_table(trim(found[1]), ' ') with ordinality as letter(code, place))
      from routine, regexp_matches(prosqlbody::text, ${tree}, 'g') as found
      where prosqlbody is not null
    ),
    -- Creating, replacing or dropping a routine changes the version. PostgreSQL runs a subquery only if it is needed.
    checked as materialized (
      select version,
        case version
          when ${version} then ${names}
          else (select coalesce(string_agg(coalesce(name, '${OTHER_STATE}'), ' '), '') from changed)
        end as names
      from (
        select concat(count(*), ' ', sum(xmin::text::int8)) as version
        from pg_catalog.pg_proc
        where ${IS_ADDED}
      ) as catalog
    )
    select json_build_object('version', version, 'names', names, 'settings', ${selectRoutineSettings('names')})
    from checked)`
}

/** Returns an expression for the `RoutineSettings` of `names`, which is an expression for `SessionRoutines.names`. */
export function selectRoutineSettings(names: string): string {
  return `(
    select json_object_agg(name, current_setting(name, true))
    from string_to_table(${names}, ' ') as name)`
}

/** The name of each setting that a routine changes, or `OTHER_STATE`, with its value. It is null if there are none. */
export type RoutineSettings = Readonly<Record<string, string | null>> | null

/** The result of a check. */
export interface RoutineCheck {
  readonly version: string
  readonly names: string
  readonly settings: RoutineSettings
}

/** What the last check has found in one database. The connections to that database share it. */
export class SessionRoutines {
  #version = ''
  #names = ''
  #checkAtMs = -Infinity

  /** The keys of the `RoutineSettings`, separated by spaces. It is empty if no routine can change its session. */
  get names(): string {
    return this.#names
  }

  isCheckDue(nowMs: number): boolean {
    return nowMs >= this.#checkAtMs
  }

  /** Returns the parameters of `selectRoutineCheck`. */
  checkParams(): readonly string[] {
    return [this.#version, this.#names, CANDIDATE_PATTERN, SOURCE_PATTERN, TREE_PATTERN]
  }

  noteCheck({ version, names }: RoutineCheck, nowMs: number): void {
    this.#version = version
    this.#names = names
    this.#checkAtMs = nowMs + KNOWN_MS
  }
}
