/**
 * Reads all of the application's rows, so that two states of a system can be compared.
 */
import { STORED_EVENTS } from 'holdfast/internal'
import type { JsonObject } from '../../../map/index.ts'
import type { CheckedDatabase } from '../invariants/invariants.ts'

/** The rows of one table, as JSON. */
export interface Table {
  readonly rows: readonly JsonObject[]
  /** The columns of the primary key. */
  readonly key: readonly string[]
  /** The columns whose values come from a sequence, directly or through a foreign key. */
  readonly serial: readonly string[]
}

/** Tables by `database.table`. A table that has not changed is the same object in the next snapshot. */
export type Snapshot = ReadonlyMap<string, Table>

/** A table with more rows is left out, because it is read after every request. */
export const ROWS_MAX = 2_000

/** Lists the schemas of pg-boss and Graphile Worker by their tables, because an application can rename a schema. */
export const JOB_QUEUES_SQL = `
  select relnamespace as oid, relnamespace::regnamespace::text as schema,
    case relname when 'job' then 'pg-boss' else 'graphile-worker' end as library
  from pg_class
  where relname = '_private_jobs'
    or (relname = 'job' and exists (
      select from pg_attribute where attrelid = pg_class.oid and attname = 'singleton_on'))`

/** The tables of Holdfast and of other job queues are left out, because they rightly record each attempt. */
const TABLES_SQL = `
  with serial as (
    select attrelid, attnum from pg_attrdef join pg_attribute on (attrelid, attnum) = (adrelid, adnum)
    where pg_get_expr(adbin, adrelid) like 'nextval(%'
    union select refobjid, refobjsubid from pg_depend
    where classid = 'pg_class'::regclass and deptype = 'i' and refobjsubid > 0)
  select concat(nullif(nspname, 'public') || '.', relname) as name,
    format('%I.%I', nspname, relname) as source,
    array(select attname::text from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey)
      where indrelid = c.oid and indisprimary order by attnum) as key,
    array(select attname::text from pg_attribute where attrelid = c.oid and (
      (attrelid, attnum) in (table serial) or attnum in (select conkey[1] from pg_constraint
        where conrelid = c.oid and (confrelid, confkey[1]) in (table serial)))) as serial
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where c.oid >= 16384 and relkind in ('r', 'p') and not relispartition and relpersistence <> 't'
    and (nspname !~ '^hf(_|$)' or c.oid = to_regclass('${STORED_EVENTS.table}'))
    and n.oid not in (select oid from (${JOB_QUEUES_SQL}) queues)
  order by 1`

interface Layout extends Omit<Table, 'rows'> {
  readonly name: string
  /** What follows FROM. */
  readonly source: string
}

/** The tables of each database. Runs that start from the same state can share this. */
export type Layouts = Map<string, readonly Layout[]>

/** Takes the snapshots of one run. */
export class SnapshotReader {
  /** The tables that have had more than `ROWS_MAX` rows. */
  readonly oversized: Set<string> = new Set()
  readonly #databases: ReadonlyMap<string, CheckedDatabase>
  readonly #layouts: Layouts
  readonly #changes = new Map<string, number>()
  readonly #texts = new Map<string, unknown>()
  #snapshot: Snapshot = new Map()

  constructor(databases: ReadonlyMap<string, CheckedDatabase>, layouts: Layouts = new Map()) {
    // A sharded service is read through its combined database.
    this.#databases = new Map([...databases].filter(([name]) => !name.includes('/')))
    this.#layouts = layouts
  }

  /**
   * Returns the committed rows, as the same object if none has changed. A database that is in a
   * transaction keeps the rows that it had at the last call.
   */
  read(): Snapshot {
    for (const [name, database] of this.#databases) {
      if (!database.isIdle || this.#changes.get(name) === database.changes) continue
      this.#changes.set(name, database.changes)
      const layouts = this.#layouts.getOrInsertComputed(name, () => listTables(database))
      const selects = layouts.map(
        ({ source }) =>
          `(select json_agg(hf_row)::text from (select * from ${source} limit ${ROWS_MAX + 1}) hf_row)`,
      )
      const texts = database.peek(`select unnest(array[${selects.join(', ')}]::text[]) as text`)
      for (const [index, layout] of layouts.entries())
        this.#update(`${name}.${layout.name}`, layout, texts[index]?.['text'])
    }
    return this.#snapshot
  }

  #update(name: string, { key, serial }: Layout, text: unknown): void {
    if (this.#texts.get(name) === text) return
    this.#texts.set(name, text)
    const rows: readonly JsonObject[] = typeof text === 'string' ? JSON.parse(text) : []
    if (rows.length > ROWS_MAX) this.oversized.add(name)
    this.#snapshot = new Map(this.#snapshot).set(name, { rows, key, serial })
  }
}

function listTables(database: CheckedDatabase): readonly Layout[] {
  // The statement determines the row type.
  const layouts = database.peek(TABLES_SQL) as unknown as readonly Layout[]
  return layouts.map((each) =>
    each.name === STORED_EVENTS.table
      ? { name: 'streams', source: `(${STORED_EVENTS.query}) events`, key: [], serial: [] }
      : each,
  )
}

/** A row that was inserted (no `before`), deleted (no `after`) or updated. */
export interface RowChange {
  readonly table: string
  readonly before: JsonObject | undefined
  readonly after: JsonObject | undefined
}

/** Returns a text that identifies a row within its table. */
export function identifyRow({ key }: Pick<Table, 'key'>, row: JsonObject): string {
  return JSON.stringify(key.length === 0 ? row : key.map((column) => row[column]))
}

/** Lists the changes between two snapshots of one run. */
export function listChanges(from: Snapshot, to: Snapshot): readonly RowChange[] {
  return [...to].flatMap(([table, now]) => {
    const old = from.get(table)?.rows ?? []
    if (old === now.rows) return []
    const removed = subtract(old, now.rows, JSON.stringify)
    const added = subtract(now.rows, old, JSON.stringify)
    if (now.key.length === 0 && removed.length === 1 && added.length === 1)
      return [{ table, before: removed[0], after: added[0] }]
    const identify = (row: JsonObject): string => identifyRow(now, row)
    const byKey = new Map(removed.map((row) => [identify(row), row]))
    return [
      ...added.map((after) => ({ table, before: byKey.get(identify(after)), after })),
      ...subtract(removed, added, identify).map((before) => ({ table, before, after: undefined })),
    ]
  })
}

/** Returns the multiset difference of two lists. */
export function subtract<Item>(
  items: readonly Item[],
  others: readonly Item[],
  keyOf: (item: Item) => string,
): readonly Item[] {
  const remaining = Map.groupBy(others, (item) => keyOf(item))
  return items.filter((item) => remaining.get(keyOf(item))?.pop() === undefined)
}
