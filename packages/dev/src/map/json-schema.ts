/**
 * Converts a validation schema to JSON Schema, if its library supports that.
 *
 * Nothing is guessed. The result is `undefined` if the library does not implement Standard JSON
 * Schema, or if the schema has no JSON form (such as a set or a transformation). The caller must
 * report that case.
 *
 * @see https://standardschema.dev/json-schema
 */
import { type Schema, shapeOf } from 'holdfast/internal'

/** A JSON object. */
export type JsonObject = Readonly<Record<string, unknown>>

/**
 * Selects the type that a schema accepts or the type that it produces. Defaults and transformations
 * make them differ.
 */
export type SchemaSide = 'input' | 'output'

/** The JSON Schema dialect of generated schemas. */
export const DIALECT = 'https://json-schema.org/draft/2020-12/schema'

/** The JSON Schema drafts that can be requested from a library. */
export type Draft = 'draft-2020-12' | 'draft-07'

/** The `Temporal` classes for whose text JSON Schema has a format. */
const TEMPORAL_FORMATS: Readonly<Record<string, string>> = {
  Instant: 'date-time',
  PlainDate: 'date',
}

/**
 * Makes Zod convert a `Date` or a `Temporal` value to a string, which is how it is sent. By default, Zod
 * throws.
 */
const ZOD_OPTIONS = {
  unrepresentable: ({
    zodSchema,
  }: {
    readonly zodSchema: Schema & { readonly _zod: { readonly def: JsonObject } }
  }) => {
    if (zodSchema['_zod'].def['type'] === 'date') return { type: 'string', format: 'date-time' }
    const shape = shapeOf(zodSchema)
    if (shape?.kind !== 'any' || shape.temporalType === undefined) return 'throw'
    const format = TEMPORAL_FORMATS[shape.temporalType]
    return format === undefined ? { type: 'string' } : { type: 'string', format }
  },
}

/**
 * Returns the JSON Schema (without `$schema`) for one side of a schema, or `undefined` if there is
 * none.
 */
export function toJsonSchema(
  schema: Schema,
  side: SchemaSide,
  draft: Draft = 'draft-2020-12',
): JsonObject | undefined {
  const standard = schema['~standard']
  if (standard.vendor === 'holdfast') return { type: 'null' }
  const convert = 'jsonSchema' in standard ? findConverter(standard.jsonSchema, side) : undefined
  if (convert === undefined) return undefined
  try {
    const converted = convert(
      standard.vendor === 'zod'
        ? { target: draft, libraryOptions: ZOD_OPTIONS }
        : { target: draft },
    )
    if (!isObject(converted)) return undefined
    const { $schema: _dialect, ...jsonSchema } = converted
    return jsonSchema
  } catch {
    // Standard JSON Schema specifies that a library throws for types that JSON cannot represent.
    return undefined
  }
}

/**
 * Returns a JSON Schema for embedding in a larger document. A self-referencing schema gets its own
 * `$id`. A schema that cannot be converted accepts any value, and its description says why.
 */
export function toEmbeddedSchema(
  schema: Schema,
  side: SchemaSide,
  { name, draft = 'draft-2020-12' }: { readonly name: string; readonly draft?: Draft },
): JsonObject {
  const jsonSchema = toJsonSchema(schema, side, draft)
  const { vendor } = schema['~standard']
  if (jsonSchema === undefined)
    return { description: `${vendor} cannot convert this schema to JSON Schema` }
  return stripUnusedDefs({ $id: `urn:holdfast:shape:${name}`, ...jsonSchema })
}

/** Removes `$id` and `$defs` from a schema, unless it contains local references. */
export function stripUnusedDefs({ $id, $defs, ...jsonSchema }: JsonObject): JsonObject {
  const hasLocalRefs = JSON.stringify(jsonSchema).includes('"$ref":"#')
  if (!hasLocalRefs) return jsonSchema
  return { $id, ...jsonSchema, ...($defs === undefined ? {} : { $defs }) }
}

/** Resolves a local reference such as `#/$defs/Order`, which is a JSON Pointer (RFC 6901). */
export function resolvePointer(document: JsonObject, reference: string): unknown {
  if (!reference.startsWith('#')) return undefined
  return reference
    .split('/')
    .slice(1)
    .map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'))
    .reduce<unknown>((inner, key) => (isObject(inner) ? inner[key] : undefined), document)
}

function findConverter(
  converters: unknown,
  side: SchemaSide,
): ((options: JsonObject) => unknown) | undefined {
  const convert = isObject(converters) ? converters[side] : undefined
  // The return type cannot be checked here, so the caller checks the result.
  return typeof convert === 'function' ? (convert as (options: JsonObject) => unknown) : undefined
}

/** Returns true for a JSON object, and false for anything else, including arrays. */
export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Returns the value if it is an array, and an empty array otherwise. */
export function asArray(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : []
}

/** Returns true if two JSON values are equal, ignoring the order of object keys. */
export function jsonEquals(one: unknown, other: unknown): boolean {
  return toCanonicalJson(one) === toCanonicalJson(other)
}

function toCanonicalJson(value: unknown): string {
  return (
    JSON.stringify(value, (_key, each: unknown) =>
      isObject(each)
        ? Object.fromEntries(Object.entries(each).toSorted(([a], [b]) => (a < b ? -1 : 1)))
        : each,
    ) ?? ''
  )
}
