/**
 * The structure of a schema's input: which fields it declares, and where it expects a `Date` or a `Temporal` value.
 *
 * Standard Schema can validate a value but cannot describe one, and JSON Schema does not say which
 * option of a union a value takes. `zod.ts`, `valibot.ts` and `arktype.ts` therefore read each
 * library's own definitions. A shape never decides whether a value is valid: the schema does.
 */
import { types } from 'node:util'
import type { TemporalType } from '../../base/time/temporal.ts'
import type { Schema, SchemaResult } from '../schema.ts'

/** A shape that is read on first use, so that schemas can be recursive. */
export interface LazyShape {
  (): Shape
  /** Runs the part of the schema that has this shape, if there is one. */
  readonly parse?: Parse
}

/** Runs one part of a schema. */
export type Parse = (value: unknown) => SchemaResult<unknown> | Promise<unknown>

/** What a schema accepts at one position. Any position may also hold `null` or be absent. */
export type Shape =
  | AnyShape
  /** `values` lists the accepted values of a literal or an enum. `type` is used to decode text. */
  | {
      readonly kind: 'scalar'
      readonly values?: readonly unknown[]
      readonly type?: 'number' | 'boolean'
    }
  | { readonly kind: 'date' }
  | ObjectShape
  | ArrayShape
  | UnionShape
  | { readonly kind: 'intersection'; readonly parts: readonly LazyShape[] }
  /** A function of unknown input runs first, and its result has the shape `inner`. */
  | { readonly kind: 'preprocessed'; readonly inner: LazyShape; readonly parse: Parse }
  /** The schema is chosen by the value. */
  | { readonly kind: 'dynamic'; readonly resolve: (value: unknown) => Shape }

/** A position whose value the schema does not describe, unless it is a `Temporal` value (`temporal-shapes.ts`). */
export interface AnyShape {
  readonly kind: 'any'
  /** The class that the schema names. */
  readonly temporalType?: TemporalType
  /** Returns the `Temporal` value that the schema expects in place of the argument, or else the argument. */
  readonly toTemporal?: (value: unknown) => unknown
}

/** The value that a schema uses in place of an absent one. */
export interface Default {
  readonly create: () => unknown
  /** The part of the schema that parses a given value but not the default, as with `default` in Zod 4. */
  readonly skipped?: Parse
}

/** Describes a default that is declared as a value, or as a function that returns one. */
export function toDefault(declared: unknown): Default | undefined {
  if (declared === undefined) return undefined
  return { create: () => (typeof declared === 'function' ? declared() : declared) }
}

/** An object or a record. */
export interface ObjectShape {
  readonly kind: 'object'
  readonly fields: ReadonlyMap<string, LazyShape>
  /**
   * For other keys. The first entry that matches applies; without `matches`, it matches every key.
   */
  readonly rest: readonly {
    readonly matches?: (key: string) => boolean
    readonly shape: LazyShape
  }[]
  /** Returns the default of a field, if it has one. */
  readonly defaultOf?: (key: string) => Default | undefined
  /** What a record requires of its keys. */
  readonly keys?: LazyShape | undefined
  /** True if the library also reads an array as this object. */
  readonly acceptsArray?: boolean
  /**
   * True if the field gives one result when it is `undefined` and another when its key is absent.
   */
  readonly needsKey?: (key: string) => boolean
  /** True if an undeclared key is an error. Otherwise it is removed. */
  readonly isStrict: boolean
}

/** An array or a tuple. */
export interface ArrayShape {
  readonly kind: 'array'
  readonly first: readonly LazyShape[]
  readonly rest: LazyShape | undefined
  readonly last: readonly LazyShape[]
  /** True if an undeclared item is an error. Otherwise it is removed. */
  readonly isStrict: boolean
}

/** A choice between schemas. */
export interface UnionShape {
  readonly kind: 'union'
  readonly options: readonly UnionOption[]
  /** True if only the first option that accepts a value applies, false if all of them do. */
  readonly isOrdered: boolean
  /** The field by which the library selects an option without trying the others. */
  readonly discriminator?: string | undefined
}

/** One option of a union. */
export interface UnionOption {
  readonly shape: LazyShape
  readonly parse: Parse
}

/** Accepts any JSON value. */
export const ANY: Shape = { kind: 'any' }

/** True if nothing is known about the values that a shape accepts. */
export function isOpaque(shape: Shape): boolean {
  return shape.kind === 'any' && shape.temporalType === undefined
}

/** Accepts no object or array. */
export const SCALAR: Shape = { kind: 'scalar' }

/** The shape of a scalar whose type a library calls `type`. */
export function scalarOf(type: unknown): Shape {
  return type === 'number' || type === 'boolean' ? { kind: 'scalar', type } : SCALAR
}

/** The shape of a scalar that accepts any value, and replaces invalid ones with a fallback. */
export function withFallback(shape: Shape): Shape {
  if (shape.kind !== 'scalar') return shape
  const [first, ...others] = new Set(shape.values?.map((value) => typeof value))
  return scalarOf(shape.type ?? (others.length === 0 ? first : undefined))
}

/** Accepts a `Date`, and not a string. */
export const DATE: Shape = { kind: 'date' }

/** `ANY` where a lazy shape is needed. */
export const anyShape: LazyShape = () => ANY

/** Wraps `read` so that it runs at most once for each node of a schema, on first use. */
export function memoized<Node extends Schema>(
  read: (node: Node) => Shape,
): (node: Node) => LazyShape {
  const known = new WeakMap<Node, LazyShape>()
  return (node) => {
    let shape: Shape | undefined
    const lazy =
      known.get(node) ??
      Object.assign((): Shape => (shape ??= read(node)), { parse: parserOf(node) })
    known.set(node, lazy)
    return lazy
  }
}

/** The shape of a field, or `undefined` if the object does not declare it. */
export function fieldShape({ fields, rest }: ObjectShape, key: string): Shape | undefined {
  return (fields.get(key) ?? rest.find(({ matches }) => matches?.(key) ?? true)?.shape)?.()
}

/** The shape of an item in an array of `length` items, or `undefined` if it is not declared. */
export function itemShape(
  { first, rest, last }: ArrayShape,
  index: number,
  length: number,
): Shape | undefined {
  const fromLast = index - (length - last.length)
  return (first[index] ?? (fromLast >= 0 ? last[fromLast] : rest))?.()
}

/** The options that could accept the value, judged by its type and its literal fields. */
export function candidates({ options }: UnionShape, value: unknown): readonly UnionOption[] {
  return options.filter(({ shape }) => mayAccept(shape(), value))
}

function mayAccept(shape: Shape, value: unknown): boolean {
  const isContainer = typeof value === 'object' && value !== null && !types.isDate(value)
  if (shape.kind === 'array') return Array.isArray(value)
  if (shape.kind === 'date') return typeof value === 'string' || types.isDate(value)
  if (shape.kind === 'scalar') return !isContainer && (shape.values?.includes(value) ?? true)
  if (shape.kind !== 'object') return true
  if (!isContainer || Array.isArray(value)) return false
  for (const [key, lazy] of shape.fields) {
    const field = lazy()
    if (field.kind !== 'scalar' || field.values === undefined) continue
    const found: unknown = Reflect.get(value, key)
    if (found !== undefined && found !== null && !field.values.includes(found)) return false
  }
  return true
}

/**
 * Runs a Standard Schema. The caller cannot wait for an asynchronous result, so its rejection is
 * ignored.
 */
export function parserOf(schema: { readonly '~standard': { readonly validate: Parse } }): Parse {
  return (value) => {
    const verdict = schema['~standard'].validate(value)
    if (verdict instanceof Promise) verdict.catch(() => {})
    return verdict
  }
}

/** True for an object literal of any realm, or an object without a prototype. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Object.prototype || prototype === null) return true
  return Object.getPrototypeOf(prototype) === null
}
