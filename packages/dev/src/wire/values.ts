/**
 * Converts parameters and rows as `pg` does.
 */
import pg from 'pg'
import { convertTemporal, getArrayRowParser, type RowMode, type Rows } from 'holdfast/internal'
import type { BackendResponse, Field, Parameter } from './protocol.ts'

/** A column of a result, with the parser of its values. */
export interface Column {
  readonly name: string
  readonly type: number
  readonly parse: (text: string) => unknown
}

/** Encodes parameters with the function of `pg`, which its types omit. */
export function encodeParameters(params: readonly unknown[]): Parameter[] {
  const utils: { prepareValue(value: unknown): Parameter } = Reflect.get(pg, 'utils')
  return params.map((value) => utils.prepareValue(convertTemporal(value)))
}

/** Finds the parser of a column. */
export function toColumn({ name, type }: Field): Column {
  const parse: (text: string) => unknown = pg.types.getTypeParser(type, 'text')
  return { name, type, parse }
}

/** Returns the rows of a response as `pg` does. */
export function decodeRows(
  response: BackendResponse,
  columns: readonly Column[],
  rowMode: RowMode = 'object',
): Rows<Record<string, unknown>> {
  const { rows } = response
  const rowCount = parseRowCount(response.tag)
  if (rowMode === 'object')
    return { rows: rows.map((values) => decodeObjectRow(columns, values)), rowCount }
  const arrays = rows.map((values) => decodeArrayRow(columns, values))
  if (rowMode === 'array') return { rows: arrays as never[], rowCount }
  const toObject = (values: readonly unknown[]) =>
    Object.fromEntries(columns.map(({ name }, at) => [name, values[at]]))
  return { rows: arrays.map(toObject), rowCount }
}

/** Returns the number at the end of a command tag. */
export function parseRowCount(tag: string): number {
  return Number(/\d+$/.exec(tag)?.[0] ?? 0)
}

function decodeArrayRow(columns: readonly Column[], values: readonly (string | null)[]): unknown[] {
  return columns.map(({ type }, index) => {
    const value = values[index] ?? null
    return value === null ? null : getArrayRowParser(type)(value)
  })
}

function decodeObjectRow(
  columns: readonly Column[],
  values: readonly (string | null)[],
): Record<string, unknown> {
  const row: Record<string, unknown> = {}
  for (const [index, { name, parse }] of columns.entries()) {
    const value = values[index] ?? null
    row[name] = value === null ? null : parse(value)
  }
  return row
}
