/**
 * Inspects the user-defined functions, triggers and rules in a database, through which a statement
 * can do more than its text shows.
 *
 * They change only with the schema, so the catalog is queried once and again after each schema
 * change.
 *
 * Invariants:
 *   plain-select-changes-nothing: In a database without user-defined routines, a SELECT that takes no locks changes
 *     nothing.
 *   tableless-routines-are-independent: A routine that reads no table, such as `new.updated_at = now()`, behaves the
 *     same regardless of other transactions' writes.
 */
import type { QueryRunner } from './execute.ts'
import { classifyStatement } from './classify-statement.ts'

/** PostgreSQL's built-in objects have OIDs below this value. */
const FIRST_USER_OID = 16_384

/** The maximum number of routine names to load. No realistic schema has this many. */
const NAMES_MAX = 10_000

/**
 * A function that contains none of these keywords neither reads a table nor changes an existing
 * row.
 */
const READ_KEYWORDS = String.raw`\m(?:select|update|delete|merge|perform|execute|call|from)\M`

/**
 * Lists user-defined functions. C functions from extensions, and functions not declared volatile,
 * are assumed not to write.
 */
const USER_FUNCTIONS_SQL = `select oid, proname::text as name, provolatile = 'v' as may_write, prosrc as source,
    prosqlbody is not null or regexp_replace(prosrc, $$'[^']*'$$, '', 'g') ~* '${READ_KEYWORDS}' as reads
  from pg_proc where oid >= ${FIRST_USER_OID} and prolang not in (12, 13)
    and pronamespace::regnamespace::text not in ('pg_catalog', 'hf')`

const USER_RULES_SQL = `select ev_class from pg_rewrite where oid >= ${FIRST_USER_OID} and ev_type <> '1'`

const WRITERS_SQL = `
  select array(
    select distinct name
    from (${USER_FUNCTIONS_SQL}) own
    where may_write
    order by 1
    limit ${NAMES_MAX}
  ) as names`

/** Checks whether any routines exist. Most databases have none, so the larger query is skipped. */
const HAS_ROUTINES_SQL = `select exists (${USER_FUNCTIONS_SQL}) or exists (${USER_RULES_SQL}) as any`

/** Lists the objects that each function, table or view uses. */
const DEPENDENCIES_SQL = `
  select own.oid, named.oid from own join named
    on own.source ~* ('\\m' || regexp_replace(named.name, '\\W', '.', 'g') || '\\M')
  union all select tgrelid, tgfoid from pg_trigger
  union all select adrelid, refobjid from pg_attrdef join pg_depend
    on classid = 'pg_attrdef'::regclass and objid = pg_attrdef.oid and refclassid = 'pg_proc'::regclass
  union all select conrelid, refobjid from pg_constraint join pg_depend
    on classid = 'pg_constraint'::regclass and objid = pg_constraint.oid and refclassid = 'pg_proc'::regclass
  union all select ev_class, refobjid from pg_rewrite join pg_depend
    on classid = 'pg_rewrite'::regclass and objid = pg_rewrite.oid and refclassid = 'pg_class'::regclass
  -- Cascading deletes and updates reach the referencing table.
  union all select confrelid, conrelid from pg_constraint
    where contype = 'f' and (confdeltype in ('c', 'n', 'd') or confupdtype in ('c', 'n', 'd'))`

const READERS_SQL = `
  with recursive own as (${USER_FUNCTIONS_SQL}),
  named as (
    select oid, name from own union all select oid, relname::text from pg_class
    where oid >= ${FIRST_USER_OID} and relkind in ('r', 'p', 'v')),
  uses (id, what) as (${DEPENDENCIES_SQL}),
  readers as (
    select oid as id from own where reads union ${USER_RULES_SQL}
    union select uses.id from readers join uses on uses.what = readers.id)
  select array(select distinct name from named join readers on id = oid order by 1 limit ${NAMES_MAX}) as names`

/** Matches nothing. The anchor saves a search through the whole text. */
const NO_NAME = /^(?!)/

/** The user-defined routines in one database. */
export class StoredRoutines {
  readonly #run: QueryRunner
  /** Matches a function that reads tables, or a table that invokes one. */
  #reads: RegExp | undefined
  /** Matches a call to a function that may write. */
  #calls: RegExp | undefined

  constructor(run: QueryRunner) {
    this.#run = run
  }

  /** Returns true if the statement may read tables indirectly, through a routine. */
  readsIndirectly(text: string): boolean {
    this.#reads ??= this.#hasRoutines() ? this.#loadPattern(READERS_SQL, '\\b') : NO_NAME
    return this.#reads.test(text)
  }

  /**
   * Returns true if the statement calls a function that may write. Do not call it while a failed
   * transaction is open.
   */
  callsWritingRoutine(text: string): boolean {
    if (!classifyStatement(text).callsFunction) return false
    this.#calls ??= this.#loadPattern(WRITERS_SQL, '"?\\s*\\(')
    return this.#calls.test(text)
  }

  /** Clears the cache because the schema may have changed. */
  invalidate(): void {
    this.#reads = undefined
    this.#calls = undefined
  }

  #hasRoutines(): boolean {
    return this.#run({ text: HAS_ROUTINES_SQL, params: [] }).rows[0]?.['any'] === true
  }

  /** Builds a pattern that matches any of the names that a statement selects, followed by `suffix`. */
  #loadPattern(text: string, suffix: string): RegExp {
    const [{ names } = {}] = this.#run({ text, params: [] }).rows
    return Array.isArray(names) && names.length > 0
      ? new RegExp(
          `\\b(?:${names.map((name) => RegExp.escape(String(name))).join('|')})${suffix}`,
          'i',
        )
      : NO_NAME
  }
}
