/**
 * Converts a JSON Schema to the source code of a Zod schema, for contracts imported from OpenAPI
 * documents.
 *
 * Unsupported and recursive schemas become `z.unknown()` and are reported to the caller.
 *
 * Invariants:
 *   Z1. Each keyword is either converted or listed in `unsupported`.
 *   Z2. Properties that the schema does not describe are stripped when parsing, so that a provider
 *       can add new ones.
 *   Z3. `readOnly` properties are not sent, and `writeOnly` properties are not expected in a
 *       response.
 *   Z4. References are inlined. Mutually recursive schemas would expand exponentially, so the depth
 *       is reduced until the output fits `SCHEMAS_MAX`, but never below `DEPTH_MIN`.
 */
import {
  isObject,
  type JsonObject,
  asArray,
  resolvePointer,
  type SchemaSide,
} from '../map/index.ts'

/** The source code of a Zod schema, and the constraints that it does not enforce. */
export interface ZodSource {
  readonly text: string
  /** The location and keyword of each unenforced constraint, such as `body.address: not`. */
  readonly unsupported: readonly string[]
}

/** A schema nested in more references and combinators than this becomes `z.unknown()`. */
const DEPTH_MAX = 12
const DEPTH_MIN = 2
/** The maximum number of subschemas in one result, which keeps the output readable. */
const SCHEMAS_MAX = 500

/** Annotation keywords, which do not affect validation. */
const ANNOTATIONS: ReadonlySet<string> = new Set(
  (
    '$comment $id $schema default deprecated description discriminator example examples ' +
    'externalDocs readOnly title writeOnly xml'
  ).split(' '),
)

/**
 * Converts `schema`, resolving references against `document`. `side` is `'input'` for a request and
 * `'output'` for a response.
 */
export function jsonSchemaToZod(
  document: JsonObject,
  schema: unknown,
  location: string,
  side: SchemaSide = 'output',
): ZodSource {
  for (let depthMax = DEPTH_MAX; ; depthMax -= 1) {
    const writer = new ZodWriter(document, { side, depthMax })
    const text = writer.write(schema, location, [])
    if (!writer.isTooLarge) return { text, unsupported: writer.unsupported }
  }
}

/**
 * Returns false for a `readOnly` property in a request and for a `writeOnly` property in a
 * response.
 */
export function appliesToSide(document: JsonObject, schema: unknown, side: SchemaSide): boolean {
  const keyword = side === 'input' ? 'readOnly' : 'writeOnly'
  return ![schema, resolveRef(document, schema)].some(
    (each) => isObject(each) && each[keyword] === true,
  )
}

/**
 * Returns the target of a `$ref`, `undefined` if it cannot be resolved, or the schema itself if it
 * is not a reference.
 */
export function resolveRef(document: JsonObject, schema: unknown): unknown {
  const reference = isObject(schema) ? schema['$ref'] : undefined
  if (typeof reference !== 'string') return schema
  if (!reference.startsWith('#/')) return undefined
  const found = resolvePointer(document, decodeURIComponent(reference))
  // Chains of references are not followed, because they are rare and can be cyclic.
  return isObject(found) && '$ref' in found ? undefined : found
}

class ZodWriter {
  readonly unsupported: string[] = []
  readonly #document: JsonObject
  readonly #side: SchemaSide
  readonly #depthMax: number
  #schemaCount = 0

  constructor(
    document: JsonObject,
    { side, depthMax }: { readonly side: SchemaSide; readonly depthMax: number },
  ) {
    this.#document = document
    this.#side = side
    this.#depthMax = depthMax
  }

  /** True if the output is too large and a lower depth limit is still possible. */
  get isTooLarge(): boolean {
    return this.#schemaCount > SCHEMAS_MAX && this.#depthMax > DEPTH_MIN
  }

  /** `ancestors` holds the references that led here. A repeated reference is a cycle. */
  write(schema: unknown, location: string, ancestors: readonly string[]): string {
    this.#schemaCount += 1
    if (this.isTooLarge) return ''
    const reference = isObject(schema) ? schema['$ref'] : undefined
    const target = resolveRef(this.#document, schema)
    if (typeof reference === 'string') {
      if (ancestors.includes(reference))
        return this.#unknown(`${location}: ${reference} is recursive`)
      if (target === undefined) return this.#unknown(`${location}: ${reference}`)
      return this.write(target, location, [...ancestors, reference])
    }
    if (schema === true) return 'z.unknown()'
    if (!isObject(schema)) return this.#unknown(`${location}: not a schema`)
    if (ancestors.length > this.#depthMax) return this.#unknown(`${location}: nested too deeply`)
    return this.#writeSchema(schema, location, ancestors)
  }

  #writeSchema(schema: JsonObject, location: string, ancestors: readonly string[]): string {
    const { type, enum: values } = schema
    if ('const' in schema)
      return this.#reportUnhandled(schema, location, ['const', 'type'], literal(schema['const']))
    if (Array.isArray(values)) {
      const isAllStrings = values.every((each) => typeof each === 'string')
      const text = isAllStrings
        ? `z.enum([${values.map(quote).join(', ')}])`
        : union(values.map(literal))
      return this.#reportUnhandled(schema, location, ['enum', 'type'], text)
    }
    if (Array.isArray(type)) {
      const each = type.map((one) =>
        this.#writeSchema({ ...schema, type: one }, location, ancestors),
      )
      return union(each)
    }
    const parts = this.#writeCombinators(schema, location, ancestors)
    if (parts.length === 0) return this.#writeByType(schema, location, ancestors)
    const { anyOf: _any, oneOf: _one, allOf: _all, ...own } = schema
    if (!isObject(own['properties']))
      return this.#reportUnhandled(own, location, [], intersection(parts))
    // The schema has its own properties in addition to the inherited ones.
    return intersection([
      ...parts,
      this.#writeByType({ type: 'object', ...own }, location, ancestors),
    ])
  }

  /** Converts `anyOf`, `oneOf` and `allOf` to a list of schemas to intersect. */
  #writeCombinators(
    { anyOf, oneOf, allOf }: JsonObject,
    location: string,
    ancestors: readonly string[],
  ): readonly string[] {
    const write = (each: unknown): string => this.write(each, location, [...ancestors, location])
    const choices = [asArray(anyOf), asArray(oneOf)].filter(({ length }) => length > 0)
    return [...choices.map((each) => union(each.map(write))), ...asArray(allOf).map(write)]
  }

  #writeByType(schema: JsonObject, location: string, ancestors: readonly string[]): string {
    switch (schema['type']) {
      case 'null':
        return 'z.null()'
      case 'boolean':
        return this.#reportUnhandled(schema, location, ['type'], 'z.boolean()')
      case 'string':
        return this.#string(schema, location)
      case 'integer':
      case 'number':
        return this.#number(schema, location)
      case 'array':
        return this.#array(schema, location, ancestors)
      case 'object':
        return this.#object(schema, location, ancestors)
      default:
        return 'type' in schema || Object.keys(schema).some((key) => !isAnnotation(key))
          ? this.#unknown(`${location}: schema has no type`)
          : 'z.unknown()'
    }
  }

  #string(schema: JsonObject, location: string): string {
    const { format, pattern } = schema
    const start = typeof format === 'string' ? (formats[format] ?? 'z.string()') : 'z.string()'
    const isRegex = typeof pattern === 'string' && isPattern(pattern)
    const text = [
      start,
      limit('min', schema['minLength']),
      limit('max', schema['maxLength']),
      isRegex ? `.regex(${String(new RegExp(pattern, 'u'))})` : '',
    ].join('')
    const isFormatSupported = typeof format === 'string' && format in formats
    const handled = ['type', 'minLength', 'maxLength']
    const more = [...(isRegex ? ['pattern'] : []), ...(isFormatSupported ? ['format'] : [])]
    return this.#reportUnhandled(schema, location, [...handled, ...more], text)
  }

  #number(schema: JsonObject, location: string): string {
    const text = [
      schema['type'] === 'integer' ? 'z.int()' : 'z.number()',
      limit('min', schema['minimum']),
      limit('max', schema['maximum']),
      limit('gt', schema['exclusiveMinimum']),
      limit('lt', schema['exclusiveMaximum']),
      limit('multipleOf', schema['multipleOf']),
    ].join('')
    const bounds = ['minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum', 'multipleOf']
    // Numeric formats only specify a bit width, which JSON numbers do not have.
    return this.#reportUnhandled(schema, location, ['type', 'format', ...bounds], text)
  }

  #array(schema: JsonObject, location: string, ancestors: readonly string[]): string {
    const items = this.write(schema['items'] ?? true, `${location}[]`, ancestors)
    const text = `z.array(${items})${limit('min', schema['minItems'])}${limit('max', schema['maxItems'])}`
    return this.#reportUnhandled(schema, location, ['type', 'items', 'minItems', 'maxItems'], text)
  }

  #object(schema: JsonObject, location: string, ancestors: readonly string[]): string {
    const { properties, additionalProperties: others } = schema
    const named = renderObject(this.#fields(schema, location, ancestors))
    const handled = ['type', 'properties', 'required']
    const allHandled = [...handled, 'additionalProperties']
    if (!isObject(others) && others !== true) {
      const isAny = !isObject(properties) && others !== false
      return this.#reportUnhandled(
        schema,
        location,
        allHandled,
        isAny ? 'z.looseObject({})' : named,
      )
    }
    // An input omits `additionalProperties`. They would become an index signature, and a caller
    // could not construct the value if that signature conflicted with a named property's type.
    if (isObject(properties) && this.#side === 'input')
      return this.#reportUnhandled(schema, location, handled, named)
    const values = this.write(others, `${location}.*`, ancestors)
    const text = isObject(properties)
      ? `${named}.catchall(${values})`
      : `z.record(z.string(), ${values})`
    return this.#reportUnhandled(schema, location, allHandled, text)
  }

  /** Converts the named properties. */
  #fields(schema: JsonObject, location: string, ancestors: readonly string[]): readonly string[] {
    const { properties } = schema
    const fields = new Map<string, string>()
    const all = Object.entries(isObject(properties) ? properties : {})
    const hidden = new Set(
      all.flatMap(([name, each]) =>
        appliesToSide(this.#document, each, this.#side) ? [] : [name],
      ),
    )
    const required = requiredIn(schema).filter((name) => !hidden.has(name))
    for (const [name, each] of all) {
      if (hidden.has(name)) continue
      const text = this.write(each, `${location}.${name}`, ancestors)
      fields.set(name, renderField(name, text, required.includes(name)))
    }
    // Zod accepts a missing value for an unknown property, so `required` is not enforced for it.
    for (const name of required)
      if (fields.get(name)?.endsWith(' z.unknown()') !== false)
        this.unsupported.push(`${location}.${name}: required`)
    return [...fields.values()]
  }

  /** Records the keywords that are not in `handled` as unsupported, and returns `text`. */
  #reportUnhandled(
    schema: JsonObject,
    location: string,
    handled: readonly string[],
    text: string,
  ): string {
    for (const key of Object.keys(schema))
      if (!handled.includes(key) && !isAnnotation(key)) this.unsupported.push(`${location}: ${key}`)
    return text
  }

  #unknown(reason: string): string {
    this.unsupported.push(reason)
    return 'z.unknown()'
  }
}

/** Returns the names of a schema's required properties. */
export function requiredIn({ required }: JsonObject): readonly string[] {
  return Array.isArray(required) ? required.map(String) : []
}

/** Returns the source code of one object property. */
export function renderField(name: string, text: string, isRequired: boolean): string {
  const key = /^[A-Za-z_]\w*$/.test(name) && name !== '__proto__' ? name : `[${quote(name)}]`
  return `${key}: ${isRequired ? text : `${text}.optional()`}`
}

/** Returns the source code of an object schema with the given properties. */
export function renderObject(fields: readonly string[]): string {
  return fields.length === 0 ? 'z.object({})' : `z.object({ ${fields.join(', ')} })`
}

/** Returns true for a keyword that does not affect validation. */
export function isAnnotation(key: string): boolean {
  return ANNOTATIONS.has(key) || key.startsWith('x-')
}

const formats: Readonly<Record<string, string>> = {
  'date-time': 'z.iso.datetime({ offset: true })',
  date: 'z.iso.date()',
  email: 'z.email()',
  uri: 'z.url()',
  uuid: 'z.uuid()',
}

function isPattern(text: string): boolean {
  try {
    return new RegExp(text, 'u') instanceof RegExp
  } catch {
    // The caller reports a pattern from another regular expression dialect as unsupported.
    return false
  }
}

function limit(name: string, value: unknown): string {
  return typeof value === 'number' ? `.${name}(${value})` : ''
}

function literal(value: unknown): string {
  if (typeof value === 'string') return `z.literal(${quote(value)})`
  const isScalar = value === null || typeof value === 'number' || typeof value === 'boolean'
  return isScalar ? `z.literal(${String(value)})` : 'z.never()'
}

/** Returns `text` as a safely escaped, single-quoted string literal. */
export function quote(text: string): string {
  const inner = JSON.stringify(text)
    .slice(1, -1)
    .replaceAll(String.raw`\"`, '"')
  return `'${inner.replaceAll("'", String.raw`\'`)}'`
}

function union(texts: readonly string[]): string {
  const all = [...new Set(texts)]
  return all.length === 1 ? (all[0] ?? '') : `z.union([${all.join(', ')}])`
}

function intersection(texts: readonly string[]): string {
  return texts.reduce((left, right) => `z.intersection(${left}, ${right})`)
}
