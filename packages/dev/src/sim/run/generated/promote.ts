/**
 * Makes a user who has just registered an administrator, which no request of an ordinary user can do.
 */
import type { openDatabase } from 'holdfast/internal'
import { toSingular, toWords } from '../../checks/data/names.ts'
import type { RowChange, Snapshot } from '../../checks/data/snapshot.ts'
import { findRole } from '../../requests/input-generator.ts'

/** A client of a simulated database. */
export type Database = ReturnType<typeof openDatabase>

const LABELS_SQL = `select enumlabel as label from pg_attribute
  join pg_type t on t.oid = atttypid join pg_enum on enumtypid in (t.oid, t.typelem)
  where attrelid = $1::regclass and attname = $2 order by enumsortorder`

/** Sets each column of a new row that holds a role. A value that the database rejects is left out. */
export async function promote(
  database: Database,
  { table, before, after: row = {} }: RowChange,
  snapshot: Snapshot,
): Promise<void> {
  const { key = [] } = snapshot.get(table) ?? {}
  if (before !== undefined || key.length === 0) return
  const relation = table.split('.').slice(1).map(quoteIdentifier).join('.')
  const where = key.map((each, index) => `${quoteIdentifier(each)} = $${index + 2}`).join(' and ')
  for (const [column, old] of Object.entries(row)) {
    const value = /^(?:(?:user_)?role|(?:user|account)_type)$/.test(toSingular(column))
      ? await chooseLabel(database, [relation, column], old)
      : chooseFlagOrId(toWords(column), snapshot)
    if (value === undefined) continue
    const text = `update ${relation} set ${quoteIdentifier(column)} = $1 where ${where}`
    await database.query(text, [value, ...key.map((each) => row[each])]).catch(() => {})
  }
}

async function chooseLabel(
  database: Database,
  column: readonly [relation: string, name: string],
  old: unknown,
): Promise<string> {
  const { rows } = await database.query<{ label: string }>(LABELS_SQL, column)
  const usual = /^[A-Z_,]+$/.test(String(old))
    ? 'ADMIN'
    : /^[A-Z]/.test(String(old))
      ? 'Admin'
      : 'admin'
  const labels = rows.length > 0 ? rows.map(({ label }) => label) : [usual]
  const label = String(findRole(labels, { isAdmin: true }))
  return Array.isArray(old) ? `{${label}}` : label
}

function chooseFlagOrId(column: string, snapshot: Snapshot): unknown {
  if (/^(?:is_)?(?:admin|staff|superuser)$/.test(column)) return true
  if (column !== 'role_id') return undefined
  return [...snapshot]
    .flatMap(([table, { rows }]) => (toSingular(table).endsWith('_role') ? rows : []))
    .find((row) => Object.values(row).some((each) => /^(?:role_)?admin/i.test(String(each))))?.[
    'id'
  ]
}

function quoteIdentifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}
