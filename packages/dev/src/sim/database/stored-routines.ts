/**
 * What somebody has programmed in a database: functions, triggers and rules. Through them a statement does
 * more than it says.
 *
 * Intuition: that changes only when somebody changes the schema, so it is asked once, and again after that.
 *
 * Invariants:
 *   C1. Where nobody has programmed anything, a SELECT without a lock changes nothing.
 *   C2. Code that reads no table does the same whatever others have written: `new.updated_at = now()`.
 */
import type { Run } from './execute.ts'
import { traitsOf } from './classify-statement.ts'

/** PostgreSQL numbers what is its own below this. */
const OID_OF_USER = 16_384

/** Functions whose names are known; nobody has as many. */
const NAMES_MAX = 10_000

/** Words without which a function reads no table, and changes no row that is there. */
const READS = String.raw`\m(?:select|update|delete|merge|perform|execute|call|from)\M`

/** Functions in C, which extensions bring, only compute; so does what is declared as stable. */
const OWN = `select oid, proname::text as name, provolatile = 'v' as may_write, prosrc as source,
    prosqlbody is not null or regexp_replace(prosrc, $$'[^']*'$$, '', 'g') ~* '${READS}' as reads
  from pg_proc where oid >= ${OID_OF_USER} and prolang not in (12, 13)
    and pronamespace::regnamespace::text not in ('pg_catalog', 'hf')`

const RULE = `select ev_class from pg_rewrite where oid >= ${OID_OF_USER} and ev_type <> '1'`

/** Most databases have none, and then nothing more is asked. */
const IS_ANY = `select exists (${OWN}) or exists (${RULE}) as any`

/** What a function, a table or a view uses when it is used itself. */
const USES = `
  select own.oid, named.oid from own join named
    on own.source ~* ('\\m' || regexp_replace(named.name, '\\W', '.', 'g') || '\\M')
  union all select tgrelid, tgfoid from pg_trigger
  union all select adrelid, refobjid from pg_attrdef join pg_depend
    on classid = 'pg_attrdef'::regclass and objid = pg_attrdef.oid and refclassid = 'pg_proc'::regclass
  union all select conrelid, refobjid from pg_constraint join pg_depend
    on classid = 'pg_constraint'::regclass and objid = pg_constraint.oid and refclassid = 'pg_proc'::regclass
  union all select ev_class, refobjid from pg_rewrite join pg_depend
    on classid = 'pg_rewrite'::regclass and objid = pg_rewrite.oid and refclassid = 'pg_class'::regclass
  -- What is deleted or changed there goes on to whoever refers to it.
  union all select confrelid, conrelid from pg_constraint
    where contype = 'f' and (confdeltype in ('c', 'n', 'd') or confupdtype in ('c', 'n', 'd'))`

const CODE = `
  with recursive own as (${OWN}),
  named as (
    select oid, name from own union all select oid, relname::text from pg_class
    where oid >= ${OID_OF_USER} and relkind in ('r', 'p', 'v')),
  uses (id, what) as (${USES}),
  readers as (
    select oid as id from own where reads union ${RULE}
    union select uses.id from readers join uses on uses.what = readers.id)
  select array(select distinct name from own where may_write order by 1 limit ${NAMES_MAX}) as names,
    array(select distinct name from named join readers on id = oid order by 1 limit ${NAMES_MAX}) as readers`

interface Known {
  /** Finds a function that reads tables, or a table behind which one does. */
  readonly reads: RegExp | undefined
  /** Finds a call of a function that may write. */
  readonly calls: RegExp | undefined
}

/** The code in one database. */
export class Code {
  readonly #run: Run
  #known: Known | undefined

  constructor(run: Run) {
    this.#run = run
  }

  /** True if the statement may do what depends on what others have written, though it does not say so. */
  readsBehind(text: string): boolean {
    return this.#read().reads?.test(text) === true
  }

  /** True if the statement calls a function that may write. To be asked when no failed transaction is open. */
  isCalledBy(text: string): boolean {
    return traitsOf(text).calls && this.#read().calls?.test(text) === true
  }

  /** The schema may be another one. */
  forget(): void {
    this.#known = undefined
  }

  #read(): Known {
    this.#known ??= this.#ask()
    return this.#known
  }

  #ask(): Known {
    const [{ any: isAny } = {}] = this.#run({ text: IS_ANY, params: [] }).rows
    if (isAny !== true) return { reads: undefined, calls: undefined }
    const [{ names, readers } = {}] = this.#run({ text: CODE, params: [] }).rows
    return { reads: anyOf(readers, '\\b'), calls: anyOf(names, '"?\\s*\\(') }
  }
}

/** Finds one of these names with this behind it. */
function anyOf(names: unknown, behind: string): RegExp | undefined {
  return Array.isArray(names) && names.length > 0
    ? new RegExp(`\\b(?:${names.map(escaped).join('|')})${behind}`, 'i')
    : undefined
}

function escaped(name: unknown): string {
  return String(name).replaceAll(/\W/g, String.raw`\$&`)
}
