/**
 * What the access check can tell from rows: whether they are public, were harmed or were disclosed.
 */
import type { JsonObject } from '../../../map/index.ts'
import { normalize } from '../../checks/data/compare.ts'
import { namesBookkeeping, namesId, toSingular, toWords } from '../../checks/data/names.ts'
import type { RowChange, Snapshot } from '../../checks/data/snapshot.ts'
import { fieldOf, listLeaves } from '../../requests/json-leaves.ts'
import type { Baseline } from './explorer.ts'

/** A related row was created by the owner's request, but nothing marks it as private. */
export type Ownership = 'private' | 'related' | 'unrelated'

/** A row and its `database.table`. */
interface TableRow {
  readonly table: string
  readonly row: JsonObject
}

/** Returns a text that is equal for values that differ only in IDs and times. */
export function formatNormalized(value: unknown): string {
  return JSON.stringify(normalize(value))
}

/** True for a row with a value such as `visibility: 'public'` or `is_private: false`. */
export function isMarkedPublic(row: JsonObject): boolean {
  return Object.entries(row).some(([column, value]) => {
    const name = toWords(column).replace(/^is_|_at$/, '')
    if (/^(?:private|hidden|draft)$/.test(name)) return value === false
    if (/^(?:public|published|shared)$/.test(name)) return Boolean(value)
    return /^(?:public|published|shared|unlisted|everyone)$/i.test(String(value))
  })
}

/** Lists the rows that a row refers to with columns such as `project_id`. */
export function listParents(snapshot: Snapshot, child: JsonObject): readonly TableRow[] {
  return [...snapshot].flatMap(([table, { rows }]) => {
    const name = `${toSingular(table.replace(/.*\./, ''))}_id`
    const column = Object.keys(child).find((each) => toWords(each) === name)
    return column === undefined
      ? []
      : rows.filter((row) => row['id'] === child[column]).map((row) => ({ table, row }))
  })
}

/** Others may rightly add to a number, as with a like or a payment. */
export function isHarmful(
  { table, before = {}, after }: RowChange,
  ignored: ReadonlySet<string>,
): boolean {
  if (ignored.has(table)) return false
  if (after === undefined) return true
  return Object.entries(before).some(([column, old]) => {
    const now = after[column]
    if (namesBookkeeping(column) || ignored.has(`${table}.${column}`)) return false
    if (typeof old === 'number' && typeof now === 'number' && !namesId(column)) return now < old
    return formatNormalized(old) !== formatNormalized(now)
  })
}

/** Lists the private rows whose values are in a response, and could not have come from an unrelated row. */
export function listDisclosedRows(
  { input, reply, turn }: Baseline,
  classify: (table: string, row: JsonObject) => Ownership,
): readonly TableRow[] {
  const asked = new Set(listLeaves(input).map(([, value]) => String(value)))
  const objects = [
    ...Map.groupBy(listLeaves(reply.body), ([path]) => path.slice(0, -1).join()).values(),
  ]
  const all = [...turn.before].flatMap(([table, { rows, key }]) =>
    rows.map((row) => ({ table, row, key })),
  )
  const { private: candidates = [], unrelated = [] } = Object.groupBy(all, ({ table, row }) =>
    classify(table, row),
  )
  const isElsewhere = (values: readonly unknown[]): boolean =>
    unrelated.some(({ row }) => values.every((value) => Object.values(row).includes(value)))
  return candidates.filter(({ row, key }) =>
    objects.some((leaves) => {
      const isAsked = (column: string): boolean => asked.has(String(row[column]))
      const shown = listShownColumns(row, leaves)
      const matched = [...new Set([...shown, ...key.filter(isAsked)])]
      // One equal value can be a coincidence.
      return (
        matched.length >= 2 &&
        shown.some((column) => !isAsked(column) && isConfidential(row, column)) &&
        !isElsewhere(matched.map((column) => row[column]))
      )
    }),
  )
}

/** Lists the columns whose value is in a field with a matching name. */
function listShownColumns(
  row: JsonObject,
  leaves: ReturnType<typeof listLeaves>,
): readonly string[] {
  return Object.keys(row).filter((column) =>
    leaves.some(
      ([path, value]) =>
        String(value) === String(row[column]) &&
        `_${toWords(fieldOf(path))}`.endsWith(`_${toWords(column)}`),
    ),
  )
}

/** Zero is also what a response has when it finds nothing, and an account's name is usually public. */
function isConfidential(row: JsonObject, column: string): boolean {
  const isAccount = Object.keys(row).some((each) => /password/i.test(each))
  return row[column] !== 0 && (!isAccount || /email|password/i.test(column))
}
