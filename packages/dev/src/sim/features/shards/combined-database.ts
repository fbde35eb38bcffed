/**
 * Presents the shards of a service to the scenario's checks as one database.
 *
 * Concatenating the results of each shard would break aggregates, joins and `limit`. The rows are
 * therefore copied to a separate instance with the same schema, where any query works unchanged.
 *
 * Invariants:
 *   rows-come-from-their-owner: Each row of a bucket comes from the one shard that holds the bucket, also during a
 *     move. Other rows, and tables without a bucket, come from the first shard.
 *   combining-changes-no-shard: Copying happens only when a check reads, and does not change the shards.
 */
import { bucketTablesOf, type Sharding } from 'holdfast/internal'
import type { QueryRunner } from '../../database/execute.ts'
import type { CheckedDatabase } from '../../checks/invariants/invariants.ts'
import type { Ownership } from './ownership.ts'
import type { SimulatedShard } from './shard-plan.ts'

const TABLES_SQL = `
  select format('%I.%I', nspname, relname) as name, nspname = 'hf' as is_framework,
    (select place::int - 1 from unnest($1::text[]) with ordinality as declared (name, place)
     where to_regclass(declared.name) = c.oid) as declared,
    (select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute
     where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '') as columns
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where relkind in ('r', 'p') and not relispartition and nspname not in ('pg_catalog', 'information_schema')
  order by 1`

/**
 * Rows of different shards can collide in a unique index, such as one on a sequence value. Primary
 * keys stay, because GROUP BY relies on them, so the index is only marked as not unique.
 */
const ALLOW_COPIES_SQL = `set session_replication_role = replica;
  update pg_index set indisunique = false, indisexclusion = false where indexrelid >= 16384`

interface Table {
  readonly name: string
  readonly columns: string
  readonly isFramework: boolean
  /** The SQL expression for the bucket of a row. */
  readonly bucket: string | undefined
}

/** The inputs of a combined database. */
export interface CombinedDatabaseOptions {
  readonly name: string
  readonly sharding: Sharding
  readonly shards: readonly SimulatedShard[]
  readonly ownership: Ownership
  /** Runs statements on the separate instance. */
  readonly run: QueryRunner
}

/** All shards of one service, as one read-only database. */
export class CombinedDatabase implements CheckedDatabase {
  readonly name: string
  readonly #options: CombinedDatabaseOptions
  #tables: readonly Table[] | undefined
  /** The rows of each table as of the last copy, as one array literal per shard. */
  readonly #copied = new Map<Table, string>()
  /** The state at which the application's tables and the framework's were last copied. */
  readonly #copiedAt = new Map<boolean, string>()

  constructor(options: CombinedDatabaseOptions) {
    this.name = options.name
    this.#options = options
  }

  get isIdle(): boolean {
    return this.#options.shards.every(({ server }) => server.isIdle)
  }

  get commits(): number {
    return this.#options.shards.reduce((sum, { server }) => sum + server.commits, 0)
  }

  /** A cut-over counts as a change, because other rows become visible if the copy was faulty. */
  get changes(): number {
    const { shards, ownership } = this.#options
    return shards.reduce((sum, { server }) => sum + server.changes, ownership.version)
  }

  peek(text: string, params: readonly unknown[] = []): Record<string, unknown>[] {
    this.#copy({ isFramework: false, state: String(this.changes) })
    if (/\bhf\./i.test(text)) this.#copy({ isFramework: true, state: String(this.commits) })
    return this.#options.run({ text, params }).rows
  }

  #copy({ isFramework, state }: { readonly isFramework: boolean; readonly state: string }): void {
    if (this.#copiedAt.get(isFramework) === state) return
    const { shards, run } = this.#options
    this.#tables ??= this.#listTables()
    const tables = this.#tables.filter((table) => table.isFramework === isFramework)
    const byShard = shards.map((shard) => this.#read(shard, tables))
    for (const [index, table] of tables.entries()) {
      const { name, columns } = table
      const literals = byShard.map((each) => each[index]).filter((each) => each !== null)
      const rows = JSON.stringify(literals)
      if (this.#copied.get(table) === rows) continue
      run({ text: `delete from ${name}`, params: [] })
      const text = `insert into ${name} (${columns}) overriding system value
        select ${columns} from unnest($1::text::${name}[])`
      for (const literal of literals) run({ text, params: [literal] })
      this.#copied.set(table, rows)
    }
    this.#copiedAt.set(isFramework, state)
  }

  /** Returns the rows of each table in their text form, which preserves every value. */
  #read(shard: SimulatedShard, tables: readonly Table[]): readonly unknown[] {
    const { shards, ownership } = this.#options
    const isFirst = shard === shards[0]
    const selects = tables.map(({ name, bucket }) => {
      const condition =
        bucket === undefined
          ? isFirst
          : `${bucket} = any($1::int[]) or (${isFirst} and ${bucket} < 0)`
      return `(select array_agg(copied.*)::text from ${name} as copied where ${condition})`
    })
    const [row] = shard.server.peek(`select array[${selects.join(', ')}] as tables`, [
      ownership.heldBy(shard),
    ])
    const literals = row?.['tables']
    return Array.isArray(literals) ? literals : []
  }

  #listTables(): readonly Table[] {
    const { run, sharding } = this.#options
    const declared = bucketTablesOf(sharding)
    const { rows } = run({ text: TABLES_SQL, params: [declared.map(({ name }) => name)] })
    run({ text: ALLOW_COPIES_SQL, params: undefined })
    return rows.map((row) => ({
      name: String(row['name']),
      columns: String(row['columns']),
      isFramework: row['is_framework'] === true,
      bucket: declared.find((_, index) => index === row['declared'])?.bucket,
    }))
  }
}
