/**
 * What the access check can tell from rows: whether they are public, were harmed or were disclosed.
 */
import type { JsonObject } from '../../../map/index.ts'
import { formatNormalized } from '../../checks/data/compare.ts'
import { namesBookkeeping, namesId, toSingular, toWords } from '../../checks/data/names.ts'
import type { RowChange, Snapshot } from '../../checks/data/snapshot.ts'
import { fieldOf, listLeaves } from '../../requests/json-leaves.ts'
import type { Baseline } from './player.ts'

/** A related row was created by the owner's request, but nothing marks it as private. */
export type Ownership = 'private' | 'related' | 'unrelated'

/** The name of a table or a column for a code that proves control of an address. */
const CHALLENGE =
  /(?:^|_)(?:resets?|recovery|verifications?|verify|confirmation|activation|otps?|magic)(?:_|$)/

/** A shorter value can be in a response by coincidence. */
const UNIQUE_CHARS_MIN = 4

/** A row and its `database.table`. */
interface TableRow {
  readonly table: string
  readonly row: JsonObject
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

/** Others may rightly add to a number, as with a like or a payment, and ask for a new code to be sent to its owner. */
export function isHarmful(
  { table, before = {}, after }: RowChange,
  ignored: ReadonlySet<string>,
): boolean {
  if (ignored.has(table) || CHALLENGE.test(toWords(table.replace(/.*\./, '')))) return false
  if (after === undefined) return true
  return Object.entries(before).some(([column, old]) => {
    const now = after[column]
    if (namesBookkeeping(column) || ignored.has(`${table}.${column}`)) return false
    if (isAccount(before) && CHALLENGE.test(toWords(column))) return false
    if (typeof old === 'number' && typeof now === 'number' && !namesId(column)) return now < old
    return formatNormalized(old) !== formatNormalized(now)
  })
}

/**
 * Lists the private rows whose values are in a response, and could not have come from an unrelated row. A value
 * that the workload has made up counts wherever it is. Other values need a field that is named like their column.
 */
export function listDisclosedRows(
  { step, input, reply, turn }: Baseline,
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
  const text = listLeaves(reply.body)
    .map(([, value]) => String(value))
    .join('\n')
  const showsUniqueValue = ({ row, key }: (typeof all)[number]): boolean =>
    Object.keys(row).some(
      (column) =>
        !key.includes(column) &&
        !namesId(column) &&
        isConfidential(row, column) &&
        listLeaves(row[column]).some(
          ([, value]) =>
            isMadeUp(value) &&
            !asked.has(String(value)) &&
            hasWord(text, String(value)) &&
            !unrelated.some((other) => hasWord(JSON.stringify(other.row), String(value))),
        ),
    )
  const byValue = candidates.filter(showsUniqueValue)
  if (byValue.length > 0 || !step.endpoint.isQuery) return byValue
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

/** Such a value has letters and digits, and is no time. */
function isMadeUp(value: string | number): boolean {
  return (
    typeof value === 'string' &&
    value.length >= UNIQUE_CHARS_MIN &&
    /^(?=.*[a-z])(?!\d{4}-\d\d-).*\d/i.test(value)
  )
}

function hasWord(text: string, word: string): boolean {
  return text
    .split(word)
    .some(
      (before, index, parts) =>
        index < parts.length - 1 &&
        !/[a-z\d]$/i.test(before) &&
        !/^[a-z\d]/i.test(parts[index + 1] ?? ''),
    )
}

/** True for the row of a user's account. */
export function isAccount(row: JsonObject): boolean {
  return Object.keys(row).some((each) => /password/i.test(each))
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
  return row[column] !== 0 && (!isAccount(row) || /email|password/i.test(column))
}
