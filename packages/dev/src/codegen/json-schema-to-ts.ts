/**
 * Converts a JSON Schema to a TypeScript type.
 *
 * Constraints that types cannot express (bounds, patterns and formats) are omitted, and the service
 * validates them. Unsupported schemas become `unknown`.
 */
import { isObject, type JsonObject, resolvePointer } from '../map/index.ts'

/**
 * Deeper schemas become `unknown`. This ends recursive schemas, which a type literal cannot
 * express.
 */
const DEPTH_MAX = 12

/** Returns the TypeScript type of a JSON Schema as one line of source code. */
export function jsonSchemaToTs(schema: JsonObject): string {
  return renderSchema(schema, schema, 0)
}

function renderSchema(root: JsonObject, schema: unknown, depth: number): string {
  if (!isObject(schema) || depth > DEPTH_MAX) return 'unknown'
  const { $ref: reference, anyOf, oneOf, type, enum: values } = schema
  if (typeof reference === 'string')
    return renderSchema(root, resolvePointer(root, reference), depth + 1)
  if ('const' in schema) return JSON.stringify(schema['const'])
  if (Array.isArray(values)) return values.map((each) => JSON.stringify(each)).join(' | ')
  const variants = anyOf ?? oneOf ?? (Array.isArray(type) ? type.map(withType(schema)) : undefined)
  if (Array.isArray(variants)) {
    const all = new Set(variants.map((each) => renderSchema(root, each, depth + 1)))
    return [...all].join(' | ')
  }
  return renderByType(root, schema, depth)
}

function withType(schema: JsonObject): (type: unknown) => JsonObject {
  return (type) => ({ ...schema, type })
}

function renderByType(root: JsonObject, schema: JsonObject, depth: number): string {
  switch (schema['type']) {
    case 'string':
    case 'boolean':
    case 'null':
      return schema['type']
    case 'integer':
    case 'number':
      return 'number'
    case 'array':
      return renderArray(root, schema, depth)
    case 'object':
      return renderObject(root, schema, depth)
    default:
      return 'unknown'
  }
}

function renderArray(root: JsonObject, { items, prefixItems }: JsonObject, depth: number): string {
  if (Array.isArray(prefixItems)) {
    const elements = prefixItems.map((each) => renderSchema(root, each, depth + 1))
    return `readonly [${elements.join(', ')}]`
  }
  return `readonly (${renderSchema(root, items, depth + 1)})[]`
}

function renderObject(root: JsonObject, schema: JsonObject, depth: number): string {
  const { properties, required, additionalProperties: rest } = schema
  const requiredNames = Array.isArray(required) ? required : []
  const fields = Object.entries(isObject(properties) ? properties : {}).map(([name, each]) => {
    const optional = requiredNames.includes(name) ? '' : '?'
    return `readonly ${renderPropertyName(name)}${optional}: ${renderSchema(root, each, depth + 1)}`
  })
  if (fields.length > 0) return `{ ${fields.join('; ')} }`
  if (!isObject(rest)) return 'Readonly<Record<string, unknown>>'
  return `Readonly<Record<string, ${renderSchema(root, rest, depth + 1)}>>`
}

function renderPropertyName(name: string): string {
  return /^[A-Za-z_$][\w$]*$/.test(name) ? name : JSON.stringify(name)
}
