/**
 * The shape of a schema as JSON Schema, where its library can say it.
 *
 * Promise: nothing is guessed. A library that does not speak Standard JSON Schema, or a schema that has
 * no JSON form (a set, a transformation), gives `undefined`, and whoever asked says so.
 *
 * @see https://standardschema.dev/json-schema
 */
import type { Schema } from 'holdfast/internal'

/** A JSON object. */
export type JsonObject = Readonly<Record<string, unknown>>

/** What a schema accepts, or what it gives. They differ by defaults and transformations. */
export type Side = 'input' | 'output'

/** The dialect in which shapes are written. */
export const DIALECT = 'https://json-schema.org/draft/2020-12/schema'

/** The drafts in which a library may be asked to write. */
export type Draft = 'draft-2020-12' | 'draft-07'

/** A `Date` is sent as a timestamp, which Zod does not assume. */
const ZOD_OPTIONS = {
  unrepresentable: ({
    zodSchema,
  }: {
    readonly zodSchema: { readonly _zod: { readonly def: JsonObject } }
  }) =>
    zodSchema['_zod'].def['type'] === 'date' ? { type: 'string', format: 'date-time' } : 'throw',
}

/** The JSON Schema (without `$schema`) of one side of a schema, if there is one. */
export function jsonSchemaOf(
  schema: Schema,
  side: Side,
  draft: Draft = 'draft-2020-12',
): JsonObject | undefined {
  const standard = schema['~standard']
  if (standard.vendor === 'holdfast') return { type: 'null' }
  const write = 'jsonSchema' in standard ? writerOf(standard.jsonSchema, side) : undefined
  if (write === undefined) return undefined
  try {
    const written = write(
      standard.vendor === 'zod'
        ? { target: draft, libraryOptions: ZOD_OPTIONS }
        : { target: draft },
    )
    if (!isObject(written)) return undefined
    const { $schema: _dialect, ...shape } = written
    return shape
  } catch {
    // The library throws for what JSON has no word for; the specification of the interface says so.
    return undefined
  }
}

/**
 * The same for a place inside a larger document: references of the shape to itself need an `$id` of
 * their own there, and a shape that is not known accepts anything and says why.
 */
export function embeddedShape(
  schema: Schema,
  side: Side,
  { name, draft = 'draft-2020-12' }: { readonly name: string; readonly draft?: Draft },
): JsonObject {
  const shape = jsonSchemaOf(schema, side, draft)
  const { vendor } = schema['~standard']
  if (shape === undefined) return { description: `${vendor} writes no JSON Schema for it` }
  return trimmed({ $id: `urn:holdfast:shape:${name}`, ...shape })
}

/** A shape without `$id` and definitions, unless it refers to itself. */
export function trimmed({ $id, $defs, ...shape }: JsonObject): JsonObject {
  const refersToItself = JSON.stringify(shape).includes('"$ref":"#')
  if (!refersToItself) return shape
  return { $id, ...shape, ...($defs === undefined ? {} : { $defs }) }
}

/** What stands where a reference into a document leads, such as `#/$defs/Order`: a JSON Pointer (RFC 6901). */
export function referred(document: JsonObject, reference: string): unknown {
  if (!reference.startsWith('#')) return undefined
  return reference
    .split('/')
    .slice(1)
    .map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'))
    .reduce<unknown>((inner, key) => (isObject(inner) ? inner[key] : undefined), document)
}

function writerOf(writers: unknown, side: Side): ((options: JsonObject) => unknown) | undefined {
  const write = isObject(writers) ? writers[side] : undefined
  // Only a call can show what it returns; that is looked at.
  return typeof write === 'function' ? (write as (options: JsonObject) => unknown) : undefined
}

/** True for a JSON object, false for an array. */
export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** The parts of a JSON array; none of anything else. */
export function listIn(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : []
}

/** True if two JSON values are the same, whatever the order of their fields. */
export function sameJson(one: unknown, other: unknown): boolean {
  return ordered(one) === ordered(other)
}

function ordered(value: unknown): string {
  return (
    JSON.stringify(value, (_key, each: unknown) =>
      isObject(each)
        ? Object.fromEntries(Object.entries(each).toSorted(([a], [b]) => (a < b ? -1 : 1)))
        : each,
    ) ?? ''
  )
}
