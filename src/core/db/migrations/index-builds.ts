/**
 * Finds out what a concurrent index build left behind, and removes it.
 *
 * CREATE INDEX CONCURRENTLY and REINDEX CONCURRENTLY commit several times. If one fails, an invalid
 * index remains. Queries do not use it, but writes maintain it, and IF NOT EXISTS accepts it as the
 * finished index.
 */
import type { Transaction } from '../database.ts'
import type { LockPolicy } from './migration-script.ts'
import { splitScript } from './sql-script.ts'

interface IndexRow {
  /** Quoted and qualified. */
  readonly name: string
  readonly table: string
  readonly isValid: boolean
}

const NAME = String.raw`(?:(?:"[^"]*")+|[^ "]+)`
const CREATE_INDEX = new RegExp(
  `^create (?:unique )?index concurrently (?:if not exists )?(?:(${NAME}) )??on (?:only )?(${NAME}(?: \\. ${NAME})*)`,
  'i',
)

const INDEXES = `
  select format('%I.%I', nspname, relname) as name, indrelid::regclass::text as "table",
    indisvalid as "isValid"
  from pg_index join pg_class on pg_class.oid = indexrelid
    join pg_namespace on pg_namespace.oid = relnamespace`

/** Returns the names of the existing indexes that could be mistaken for the statement's work. */
export async function listIndexes(tx: Transaction, statement: string): Promise<string[]> {
  return (await candidatesOf(tx, statement)).rows.map(({ name }) => name)
}

/**
 * Drops the invalid indexes that the statement left, and returns true if it built its index.
 * `before` is the result of `listIndexes` from before the statement ran.
 */
export async function settleIndexBuild(
  tx: Transaction,
  statement: string,
  before: readonly string[],
  lockPolicy: LockPolicy,
): Promise<boolean> {
  const findOwn = async (): Promise<readonly IndexRow[]> => {
    const { rows, isNamed } = await candidatesOf(tx, statement)
    return rows.filter(({ name, isValid }) => !before.includes(name) || (isNamed && !isValid))
  }
  const found = await findOwn()
  const tables = new Set(found.filter(({ isValid }) => !isValid).map(({ table }) => table))
  if (tables.size === 0) return found.length > 0
  // An index is also invalid while it is being built. A build holds this lock until it ends.
  await tx.script(
    `${lockPolicy(statement)}; lock table only ${[...tables].join(', only ')} in share update exclusive mode`,
  )
  const settled = await findOwn()
  const invalid = settled.filter(({ isValid }) => !isValid).map(({ name }) => name)
  // Not CONCURRENTLY, which would have to run after the check above has released its lock.
  // On Citus, a worker may not have the index.
  if (invalid.length > 0) await tx.script(`drop index if exists ${invalid.join(', ')}`)
  return settled.some(({ isValid }) => isValid)
}

async function candidatesOf(
  tx: Transaction,
  statement: string,
): Promise<{ readonly rows: readonly IndexRow[]; readonly isNamed: boolean }> {
  const code = splitScript(statement)[0]?.code ?? ''
  if (/^reindex\b/i.test(code)) {
    const { rows } = await tx.query<IndexRow>(
      `${INDEXES} where not indisvalid and relname ~ '_cc(new|old)[0-9]*$'
         and nspname <> 'pg_toast' and pg_has_role(relowner, 'usage')`,
    )
    return { rows, isNamed: false }
  }
  const [, name, table] = CREATE_INDEX.exec(code) ?? []
  if (table === undefined) return { rows: [], isNamed: false }
  const { rows } = await tx.query<IndexRow>(
    `${INDEXES} where indrelid = to_regclass($1)
       and ($2::text is null or relname = ((parse_ident($2))[1])::name)`,
    [table, name ?? null],
  )
  return { rows, isNamed: name !== undefined }
}
