/**
 * Writes the values of an external request as text, query or form fields, or JSON. A value that has
 * no unambiguous encoding is rejected.
 */
import type { FieldStyle } from '../../model/external-route.ts'
import { isPlainObject } from '../../../core/model/serialization/shape.ts'
import { DELIMITERS } from './layout.ts'

type Path = readonly (string | number)[]

/** The name and the value of a query or form field, before percent-encoding. */
export type Pair = readonly [name: string, value: string]

/** The maximum nesting depth of a body. It also ends the traversal of a circular value. */
const MAX_DEPTH = 64

/** A value that cannot be sent, and its location in the input. */
export class UnencodableValue extends Error {
  readonly path: Path

  constructor(path: Path, message: string) {
    super(message)
    this.path = path
  }
}

/** Writes one field in the given style. `role` names it in errors, such as `a form field`. */
export function toPairs(
  name: string,
  value: unknown,
  style: FieldStyle,
  role: string,
): readonly Pair[] {
  if (value === undefined) return []
  const path = [toText(name, [name], 'a parameter name')]
  if (style === 'brackets') return toBracketPairs(name, value, path, role)
  if (style === 'json') return [[name, JSON.stringify(toJson(value, path))]]
  const delimiter = DELIMITERS[style]
  if (delimiter !== undefined) return [[name, toDelimitedText(value, path, role, delimiter)]]
  return itemsOf(value, path, role).map(([item, at]) => [
    name,
    style === 'repeat' ? toText(item, at, role) : JSON.stringify(toJson(item, at)),
  ])
}

/** Writes a scalar, or an array of scalars with `delimiter` between them. */
export function toDelimitedText(
  value: unknown,
  path: Path,
  role: string,
  delimiter: string,
): string {
  if (!Array.isArray(value)) return toText(value, path, role)
  const texts = itemsOf(value, path, role).map(([item, at]) => {
    const text = toText(item, at, role)
    // Most servers split after percent-decoding, so escaping the delimiter would not help.
    if (!text.includes(delimiter)) return text
    throw new UnencodableValue(at, `an item cannot contain '${delimiter}', which separates items`)
  })
  return texts.join(delimiter)
}

function itemsOf(value: unknown, path: Path, role: string): readonly (readonly [unknown, Path])[] {
  if (!Array.isArray(value)) return [[value, path]]
  // An empty array would produce no parameter at all. The service would then apply no filter
  // instead of matching nothing, and a DELETE could remove everything.
  if (value.length === 0)
    throw new UnencodableValue(path, `${role} cannot be an empty array; use undefined to omit it`)
  return Array.from(value, (item, index) => [item, [...path, index]])
}

function toBracketPairs(name: string, value: unknown, path: Path, role: string): readonly Pair[] {
  if (path.length >= MAX_DEPTH)
    throw new UnencodableValue(path, `${role} is circular or over ${MAX_DEPTH} levels deep`)
  if (Array.isArray(value)) {
    return itemsOf(value, path, role).flatMap(([item, at], index) => {
      const pairs = toBracketPairs(`${name}[${index}]`, item, at, role)
      if (pairs.length > 0) return pairs
      throw new UnencodableValue(at, `${role} cannot have an empty object as an item`)
    })
  }
  if (!isPlainObject(value)) return [[name, toText(value, path, role)]]
  return Object.entries(value).flatMap(([key, field]) => {
    if (field === undefined) return []
    const at = [...path, key]
    // Such a key would address a different field.
    if (key === '' || /[[\]]/.test(key))
      throw new UnencodableValue(at, `a key in ${role} cannot be empty or contain brackets`)
    return toBracketPairs(`${name}[${toText(key, at, 'a key')}]`, field, at, role)
  })
}

/** Writes a scalar. */
export function toText(original: unknown, path: Path, role: string): string {
  const value = applyToJson(original, path)
  if (typeof value === 'string' && !value.isWellFormed())
    throw new UnencodableValue(path, `${role} cannot contain an unpaired surrogate`)
  if (isJsonScalar(value) || typeof value === 'bigint') return String(value)
  const message = `${role} must be a string, number, boolean or Date, not ${describe(value)}`
  throw new UnencodableValue(path, message)
}

/** Returns a copy that `JSON.stringify` writes without dropping or replacing anything. */
export function toJson(original: unknown, path: Path): unknown {
  const value = applyToJson(original, path)
  if (value === null || isJsonScalar(value)) return value
  if (path.length >= MAX_DEPTH)
    throw new UnencodableValue(path, `the body is circular or over ${MAX_DEPTH} levels deep`)
  if (Array.isArray(value)) return Array.from(value, (item, at) => toJson(item, [...path, at]))
  if (!isPlainObject(value))
    throw new UnencodableValue(path, `a JSON body cannot contain ${describe(value)}`)
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  return Object.fromEntries(fields.map(([name, field]) => [name, toJson(field, [...path, name])]))
}

/**
 * Calls `toJSON` on a value that has it, such as a Date, a URL or a decimal. A Buffer is left
 * unchanged, because its JSON form is specific to Node.js.
 */
function applyToJson(value: unknown, path: Path): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  if (!('toJSON' in value) || typeof value.toJSON !== 'function') return value
  const json: unknown = value.toJSON()
  if (json === null) throw new UnencodableValue(path, `${describe(value)} is invalid`)
  return json
}

function isJsonScalar(value: unknown): value is string | number | boolean {
  return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)
}

/** Names the type only: the value may be a secret. */
function describe(value: unknown): string {
  if (value === undefined || value === null || typeof value === 'number') return String(value)
  if (typeof value !== 'object') return `a ${typeof value}`
  if (Array.isArray(value)) return 'an array'
  return isPlainObject(value) ? 'an object' : `an instance of ${value.constructor.name}`
}
