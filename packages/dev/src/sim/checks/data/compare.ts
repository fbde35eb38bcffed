/**
 * Compares the data of two runs, apart from generated IDs and times.
 *
 * Most generated values are recognized by their form. The rest are found by comparing two runs that
 * should be equal, as Twitter's Diffy does: whatever differs between those is noise.
 *
 * Rejected alternative: renaming IDs consistently would also compare which rows refer to which, but
 * that is graph isomorphism, and a wrong match is a false alarm.
 */
import { isObject, type JsonObject } from '../../../map/index.ts'
import { EPOCH_MS } from '../../kernel/process.ts'
import { namesBookkeeping, namesId, namesLog } from './names.ts'
import { type RowChange, type Snapshot, subtract, type Table } from './snapshot.ts'

/** The rows of a table that only one of two runs has. */
export interface Difference {
  /** The columns that differ, if both runs have the same number of rows. */
  readonly columns?: readonly string[]
  /** True if the only difference is that a generated number occurs twice. */
  readonly repeatsNumber?: boolean
  readonly table: string
  readonly actual: readonly JsonObject[]
  readonly expected: readonly JsonObject[]
}

/** A number that an update has changed. */
export interface QuantityChange {
  readonly table: string
  readonly column: string
  readonly from: number
  readonly to: number
}

const TIMESTAMP = /\d{4}-\d\d-\d\d[T ]\d\d:\d\d[\d:.]*(?:Z|[+-][\d:]+)?/g
const UUID = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/gi
/** A password hash, a hexadecimal string, or a long word with digits or capitals in it. */
const TOKEN = /^\$\w+\$\S+|(?=[a-z_-]{0,19}[A-Z\d])[\w+=-]{20,}|\b[\da-f]{12,}\b/g
/** A value of an enumeration, which can be as long as a token. */
const CONSTANT = /^[A-Z]+(?:_[A-Z]+)+$/
const YEAR_MS = 366 * 86_400_000

const LISTED_MAX = 3
const LINE_CHARS_MAX = 240
const VALUE_CHARS_MAX = 80

/** Replaces the times, UUIDs and tokens in a JSON value with placeholders. */
export function normalize(value: unknown): unknown {
  if (typeof value === 'number') return isTime(value) ? '<time>' : value
  if (typeof value === 'string' && CONSTANT.test(value)) return value
  if (typeof value === 'string')
    return value.replaceAll(TIMESTAMP, '<time>').replaceAll(UUID, '<id>').replaceAll(TOKEN, '<id>')
  // An array that requests append to is in the order of their arrival.
  if (Array.isArray(value)) return value.map((each) => JSON.stringify(normalize(each))).toSorted()
  if (!isObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, normalize(each)]))
}

/** Returns a text that is equal for values that differ only in IDs and times. */
export function formatNormalized(value: unknown): string {
  return JSON.stringify(normalize(value))
}

function isTime(value: number): boolean {
  return [value, value * 1_000].some((ms) => Math.abs(ms - EPOCH_MS) < YEAR_MS)
}

/** Lists the differences, except in the `database.table` and `database.table.column` of `ignored`. */
export function compareData(
  actual: Snapshot,
  expected: Snapshot,
  ignored: ReadonlySet<string>,
): readonly Difference[] {
  return listTables(actual, expected).flatMap(([table, { serial }]): readonly Difference[] => {
    if (ignored.has(table) || namesLog(table)) return []
    const isCompared = ([column]: readonly [string, unknown]): boolean =>
      !serial.includes(column) && !ignored.has(`${table}.${column}`) && !namesBookkeeping(column)
    const keyOf = (row: JsonObject): string =>
      JSON.stringify(normalize(Object.fromEntries(Object.entries(row).filter(isCompared))))
    const [ours, theirs] = removeEqualRows(actual.get(table), expected.get(table))
    const [extra, missing] = [subtract(ours, theirs, keyOf), subtract(theirs, ours, keyOf)]
    if (extra.length !== missing.length) return [{ table, actual: extra, expected: missing }]
    if (extra.length > 0) {
      const columns = Object.entries({ ...extra[0], ...missing[0] })
        .filter(isCompared)
        .map(([column]) => column)
        .filter((each) => subtract(extra, missing, (row) => formatNormalized(row[each])).length > 0)
      return [{ table, actual: extra, expected: missing, columns }]
    }
    // Generated numbers may differ, but they must not start to repeat.
    const repeats = serial.some(
      (column) => isUnique(expected.get(table), column) && !isUnique(actual.get(table), column),
    )
    return repeats ? [{ table, actual: ours, expected: theirs, repeatsNumber: true }] : []
  })
}

/** Returns the tables and columns that differ between two runs of the same requests. */
export function findNoise(one: Snapshot, other: Snapshot): readonly string[] {
  return listTables(one, other).flatMap(([table]) => {
    const [ours, theirs] = removeEqualRows(one.get(table), other.get(table))
    if (ours.length !== theirs.length) return [table]
    return [...new Set(ours.flatMap((row) => Object.keys(row)))]
      .filter((column) => subtract(ours, theirs, (row) => JSON.stringify(row[column])).length > 0)
      .map((column) => `${table}.${column}`)
  })
}

function isUnique(table: Table | undefined, column: string): boolean {
  return new Set(table?.rows.map((row) => row[column])).size === table?.rows.length
}

function listTables(one: Snapshot, other: Snapshot): readonly (readonly [string, Table])[] {
  return [...new Map([...one, ...other])]
}

function removeEqualRows(
  one: Table | undefined,
  other: Table | undefined,
): readonly [Table['rows'], Table['rows']] {
  const [ours, theirs] = [one?.rows ?? [], other?.rows ?? []]
  return [subtract(ours, theirs, JSON.stringify), subtract(theirs, ours, JSON.stringify)]
}

/** Lists the amounts and counts that an update has changed. */
export function listQuantities({
  table,
  before = {},
  after = {},
}: RowChange): readonly QuantityChange[] {
  return Object.entries(after).flatMap(([column, to]) => {
    const from = before[column]
    if (typeof from !== 'number' || typeof to !== 'number' || from === to) return []
    return isTime(to) || namesId(column) || namesBookkeeping(column)
      ? []
      : [{ table, column, from, to }]
  })
}

/** Formats differences with `-` before the expected rows and `+` before the actual ones. */
export function formatDifferences(differences: readonly Difference[]): readonly string[] {
  const lines = differences
    .slice(0, LISTED_MAX)
    .flatMap(({ table, actual, expected }) => [
      ...formatRows(`- ${table}`, expected, actual),
      ...formatRows(`+ ${table}`, actual, expected),
    ])
  const others = differences.slice(LISTED_MAX).map(({ table }) => table)
  return others.length === 0 ? lines : [...lines, `and rows of ${others.join(', ')}`]
}

/** Formats changes with `-` before the old rows and `+` before the new ones. */
export function formatChanges(changes: readonly RowChange[]): readonly string[] {
  return formatDifferences(
    [...Map.groupBy(changes, ({ table }) => table)].map(([table, own]) => ({
      table,
      expected: own.map(({ before }) => before).filter((row) => row !== undefined),
      actual: own.map(({ after }) => after).filter((row) => row !== undefined),
    })),
  )
}

function formatRows(
  label: string,
  rows: readonly JsonObject[],
  others: readonly JsonObject[],
): readonly string[] {
  const lines = rows.slice(0, LISTED_MAX).map((row) => `${label} ${formatRow(row, others)}`)
  return rows.length > LISTED_MAX
    ? [...lines, `${label} and ${rows.length - LISTED_MAX} more`]
    : lines
}

/** A row that is too long shows only its first column, and those that differ from the most similar other row. */
function formatRow(row: JsonObject, others: readonly JsonObject[]): string {
  const listDiffering = (other: JsonObject): readonly string[] =>
    Object.keys(row).filter(
      (column) => formatNormalized(row[column]) !== formatNormalized(other[column]),
    )
  const [other] = others.toSorted(
    (one, next) => listDiffering(one).length - listDiffering(next).length,
  )
  const columns = other === undefined ? [] : listDiffering(other)
  const isLong = [row, other].some((each) => (JSON.stringify(each) ?? '').length > LINE_CHARS_MAX)
  if (!isLong || columns.length === 0) return formatValue(row)
  const parts = [...new Set([...Object.keys(row).slice(0, 1), ...columns])].map((column) => {
    const [ours = '', theirs = ''] = [row, other].map((each) => JSON.stringify(each?.[column]))
    const differsAt = ours.split('').findIndex((char, index) => char !== theirs[index])
    const start = Math.max(
      0,
      (differsAt < 0 && ours !== theirs ? ours.length : differsAt) - VALUE_CHARS_MAX / 2,
    )
    const part = `${start > 0 ? '…' : ''}${ours.slice(start, start + VALUE_CHARS_MAX)}`
    return `"${column}":${part}${ours.length > start + VALUE_CHARS_MAX ? '…' : ''}`
  })
  return `{${parts.join(',')},…}`
}

/** Formats a value as one line of JSON, and cuts it if it is long. */
export function formatValue(value: unknown): string {
  const text = JSON.stringify(value) ?? ''
  return text.length > LINE_CHARS_MAX ? `${text.slice(0, LINE_CHARS_MAX)}…` : text
}
