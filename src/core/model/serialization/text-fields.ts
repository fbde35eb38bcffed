/**
 * Decodes the text of query strings, forms, path parameters, headers and cookies into the JSON
 * values that a schema expects.
 *
 * Invariants:
 *   text-converts-only-where-expected: Text is converted only where the schema expects another type. Text that does not
 *     convert is left unchanged, so the schema reports it.
 *   text-and-json-share-fingerprints: The result is JSON, and a date is a timestamp. A request therefore has the same
 *     fingerprint whether its input was sent as text or as JSON.
 */
import { isHoldfastError } from '../../base/errors/error.ts'
import type { Schema } from '../schema.ts'
import { parseTimestamp } from '../../base/world/timestamp.ts'
import { restoreDates } from './dates.ts'
import { parseJson } from './json.ts'
import { shapeOf } from './shape-of-schema.ts'
import {
  ANY,
  fieldShape,
  isOpaque,
  isPlainObject,
  itemShape,
  type Shape,
  type UnionShape,
} from './shape.ts'
import { assertAffordable } from './validation-cost.ts'

/** The values that were sent for one field, in order. */
export interface TextField {
  readonly values: readonly string[]
  /**
   * In a header, commas separate the items of an array. In a form, an empty value means that the
   * user entered nothing. With brackets, only a field with `children` is an array.
   */
  readonly source?: 'header' | 'form' | 'brackets'
  /** The fields or items that were sent in brackets, as in `name[child]=value`. */
  readonly children?: TextFields
}

/** The fields of a request that arrived as text, by name. */
export type TextFields = ReadonlyMap<string, TextField>

type Fields = Readonly<Record<string, unknown>>

/** Ends the search through a schema that refers to itself without a container in between. */
const DEPTH_MAX = 8

/** Returns the decoded `texts` together with `others`, which are already JSON. */
export function decodeTextFields(schema: Schema, texts: TextFields, others: Fields): Fields {
  return decodeObject(shapeOf(schema) ?? ANY, { texts, others }, 0)
}

/** Returns the kind of value that a schema accepts, or `'any'` if that is not known. */
export function kindOf(schema: Schema): Shape['kind'] {
  return shapeOf(schema)?.kind ?? 'any'
}

interface Request {
  readonly texts: TextFields
  readonly others: Fields
}

function decodeObject(shape: Shape, request: Request, depth: number): Fields {
  const decodeAs = (inner: Shape): Fields =>
    decodeObject(depth < DEPTH_MAX ? inner : ANY, request, depth + 1)
  if (shape.kind === 'union') return chooseOption(shape, decodeAs) ?? decodeAs(ANY)
  if (shape.kind === 'preprocessed') return decodeAs(shape.inner())
  if (shape.kind === 'dynamic') return decodeAs(shape.resolve(decodeAs(ANY)))
  const entries = [...request.texts].flatMap(([name, field]) => {
    const value = decodeField(findField(shape, name, 0) ?? ANY, field, 0)
    return value === undefined ? [] : [[name, value] as const]
  })
  return { ...request.others, ...Object.fromEntries(entries) }
}

function findField(shape: Shape, name: string, depth: number): Shape | undefined {
  if (shape.kind === 'object') return fieldShape(shape, name)
  if (depth >= DEPTH_MAX) return undefined
  const parts = shape.kind === 'union' ? shape.options.map((option) => option.shape) : []
  return (shape.kind === 'intersection' ? shape.parts : parts)
    .map((part) => findField(part(), name, depth + 1))
    .find((found) => found !== undefined && !isOpaque(found))
}

function decodeField(shape: Shape, field: TextField, depth: number): unknown {
  const { values, source } = field
  const [text = ''] = values
  const unchanged = values.length === 1 ? text : values
  if (depth >= DEPTH_MAX) return unchanged
  const decodeAs = (inner: Shape): unknown => decodeField(inner, field, depth + 1)
  if (shape.kind === 'union') return chooseOption(shape, decodeAs) ?? unchanged
  if (field.children !== undefined) return decodeChildren(shape, field.children)
  if (shape.kind === 'dynamic') return decodeAs(shape.resolve(unchanged))
  if (shape.kind === 'intersection') return decodeAs(shape.parts[0]?.() ?? ANY)
  if (shape.kind === 'preprocessed')
    return isAccepted(() => shape.parse(unchanged)) ? unchanged : decodeAs(shape.inner())
  if (shape.kind === 'array' && source !== 'brackets') {
    const items = source === 'header' ? text.split(',').map((item) => item.trim()) : values
    return items.map((item, index) =>
      decodeField(itemShape(shape, index, items.length) ?? ANY, { values: [item] }, depth + 1),
    )
  }
  if (values.length > 1) return unchanged
  if (source === 'form' && text === '' && !mayBeText(shape)) return undefined
  return decodeText(shape, text)
}

function decodeChildren(shape: Shape, children: TextFields): unknown {
  const items = Array.from(children.keys(), (_, index) => children.get(String(index)))
  const mayBeArray = shape.kind === 'array' || shape.kind === 'any'
  if (!mayBeArray || !items.every((item) => item !== undefined))
    return decodeObject(shape, { texts: children, others: {} }, 0)
  return items.map((item, index) => {
    const inner = shape.kind === 'array' ? itemShape(shape, index, items.length) : undefined
    return decodeField(inner ?? ANY, item, 0)
  })
}

function mayBeText(shape: Shape): boolean {
  if (shape.kind !== 'scalar') return shape.kind === 'any'
  return shape.type === undefined && (shape.values?.includes('') ?? true)
}

function decodeText(shape: Shape, text: string): unknown {
  if (shape.kind === 'date') return toTimestamp(text) ?? text
  if (shape.kind === 'object') return toObject(text) ?? text
  if (shape.kind !== 'scalar') return text
  if (shape.type === 'number') return toNumber(text) ?? text
  if (shape.type === 'boolean') return BOOLEANS.get(text) ?? text
  const readings = [text, toNumber(text), BOOLEANS.get(text)]
  return readings.find((each) => each !== undefined && shape.values?.includes(each)) ?? text
}

/**
 * Decodes the value for the first option that accepts it. If none does, the first option's reading
 * gives the most useful validation error.
 */
function chooseOption<T>({ options }: UnionShape, decodeAs: (shape: Shape) => T): T | undefined {
  const readings = options.map((option) => ({ option, value: decodeAs(option.shape()) }))
  const accepted = readings.find(({ option, value }) =>
    isAccepted(() => {
      assertAffordable(option.shape(), value)
      // A transform may modify its argument.
      return option.parse(restoreDates(option.shape(), structuredClone(value)))
    }),
  )
  return (accepted ?? readings[0])?.value
}

/** An asynchronous schema counts as accepting, because its result is not available yet. */
export function isAccepted(parse: () => object): boolean {
  try {
    return Reflect.get(parse(), 'issues') === undefined
  } catch {
    return false
  }
}

/** An HTML checkbox sends `on`. */
const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ['true', true],
  ['1', true],
  ['on', true],
  ['false', false],
  ['0', false],
])

/** Does not convert an integer that a number cannot hold exactly. */
function toNumber(text: string): number | undefined {
  if (!/^-?(\d+(\.\d+)?|\.\d+)(e[+-]?\d+)?$/i.test(text)) return undefined
  const value = Number(text)
  const isExact = /^-?\d+$/.test(text) ? Number.isSafeInteger(value) : Number.isFinite(value)
  return isExact ? value : undefined
}

/** Accepts a date, which means midnight UTC, or a timestamp with an offset (RFC 3339). */
function toTimestamp(text: string): string | undefined {
  return parseTimestamp(text.includes('T') ? text : `${text}T00:00:00Z`)?.toISOString()
}

function toObject(text: string): unknown {
  try {
    const value = parseJson(Buffer.from(text))
    return isPlainObject(value) ? value : undefined
  } catch (error) {
    if (isHoldfastError(error)) return undefined
    throw error
  }
}
