/**
 * Removes the payloads from a response, for a user who may not read them (ADR 0128).
 *
 * Each route describes its response with a `Mask`. The compiler requires a decision for every field that is not a
 * number or a boolean, and a field without a decision is hidden at run time. A new field is therefore never open.
 */
import { catalog } from '../core/base/errors/catalog.ts'

/**
 * What a user without the permission sees of a value. The mask of a list is that of its items.
 *
 * - `'show'` keeps a text.
 * - `'hide'` turns a text into `[redacted]`, a list into an empty one, and anything else into `null`.
 * - An object has a mask for each field. Numbers and booleans are kept unless they are listed.
 * - A function returns the replacement. It is not called for `null`.
 */
export type Mask<Value> = unknown extends Value ? 'hide' : 'hide' | MaskOf<NonNullable<Value>>

type MaskOf<Value> = [Value] extends [readonly (infer Item)[]]
  ? Mask<Item>
  : ((value: Value) => Value) | ([Value] extends [Scalar | string] ? 'show' : FieldMasks<Value>)

/** The masks of an object's fields. A union needs those of all its members. */
export type FieldMasks<Value> = {
  readonly [Key in KeyOf<Value> as FieldOf<Value, Key> extends Scalar ? never : Key]: Mask<
    FieldOf<Value, Key>
  >
} & { readonly [Key in KeyOf<Value>]?: unknown }

type Scalar = number | boolean | null | undefined
type KeyOf<Value> = Value extends unknown ? keyof Value : never
type FieldOf<Value, Key> = Value extends unknown ? Value[Key & keyof Value] : never

/** Replaces a hidden text. */
export const REDACTED = '[redacted]'

/** Returns a copy of a JSON value with only what its `Mask` allows. */
export function redact(value: unknown, mask: unknown): unknown {
  if (value === null || value === undefined || value === '') return value
  if (mask === undefined && (typeof value === 'number' || typeof value === 'boolean')) return value
  if (Array.isArray(value))
    return mask === undefined || mask === 'hide' ? [] : value.map((item) => redact(item, mask))
  if (typeof mask === 'function') return mask(value)
  if (mask === 'show' && typeof value !== 'object') return value
  if (typeof mask !== 'object' || typeof value !== 'object')
    return typeof value === 'string' ? REDACTED : null
  const masks = new Map(Object.entries(mask ?? {}))
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => [key, redact(field, masks.get(key))]),
  )
}

/** A mask for an error text. It keeps only the first of Holdfast's error codes. */
export function keepCode(text: string): string {
  return text.match(/\bHF_[A-Z_]+/g)?.find((code) => Object.hasOwn(catalog, code)) ?? REDACTED
}
