/**
 * Copies a schema without its refinements, which are its custom checks and its bounds.
 *
 * A refinement such as "is in the future" decides whether a value is accepted, and can reject the same value later.
 * The copy still checks types, formats and required fields, and applies defaults and transforms.
 *
 * Ignoring the issues of refinements would not do, because a library returns no value once it has found an issue.
 */
import type { Schema } from '../schema.ts'
import { isZod3 } from './zod3.ts'

/** A node of a schema, or its definition. Each library has other properties. */
type Node = Readonly<Record<string, unknown>>

const ZOD_REFINEMENT = /^(custom|multiple_of|(less|greater)_than|(min|max)_\w+|\w+_equals)$/
const ZOD_3_REFINEMENT = /^(min|max|length|multipleOf)$/
const VALIBOT_REFINEMENT = /check|^(min|max|gt|lt)_|^(length|non_empty|multiple_of|\w+_item)$/
const ARKTYPE_REFINEMENT = /^(min|max|before|after|\w+Length)$/

const copies = new WeakMap<Schema, Schema>()

/** Returns the copy, or the schema itself if Holdfast cannot read its library's definitions. */
export function withoutRefinements(schema: Schema): Schema {
  // Each function returns a schema of the library whose schema it receives.
  return copies.getOrInsertComputed(schema, () => copyNode(schema, Object(schema)) as Schema)
}

function copyNode(schema: Schema, node: Node): unknown {
  const { vendor } = schema['~standard']
  if ('_zod' in node) return copyZod(node)
  if (isZod3(schema)) return copyZod3(node)
  if (vendor === 'valibot' && '~run' in node) return copyValibot(node)
  return vendor === 'arktype' && 'internal' in node ? copyArktype(node) : schema
}

/** Copies a definition, and the schemas in it. It calls no other getter, because one can create a default. */
function copyDefinition(definition: Node, changes: Node): Node {
  const properties = Object.getOwnPropertyDescriptors(definition)
  for (const [key, { value }] of Object.entries(properties)) {
    const replace = (next: unknown): unknown =>
      (properties[key] = { value: next, enumerable: true, writable: true, configurable: true })
    if (key in changes) replace(changes[key])
    else if (key === 'getter') replace((input: unknown) => copyPart(invoke(definition, key, input)))
    else if (value !== undefined) replace(copyPart(value))
  }
  return Object.defineProperties({}, properties)
}

function copyPart(part: unknown): unknown {
  if (Array.isArray(part)) return part.map(copyPart)
  if (part instanceof Map) return new Map([...part].map(([key, each]) => [key, copyPart(each)]))
  return '~standard' in Object(part) ? withoutRefinements(Object(part)) : part
}

/** Copies each field on first use, so that an object can contain itself. */
function copyFields(fields: unknown): Node {
  const properties = Object.keys(Object(fields)).map((key) => [
    key,
    { get: () => copyPart(Object(fields)[key]), enumerable: true, configurable: true },
  ])
  return Object.defineProperties({}, Object.fromEntries(properties))
}

function invoke(node: unknown, method: string, ...values: unknown[]): unknown {
  return Reflect.apply(Object(node)[method], node, values)
}

function listOf(value: unknown): readonly Node[] {
  return Array.isArray(value) ? value : []
}

function copyZod(node: Node): unknown {
  const { def, constr } = Object(node['_zod'])
  const checks = listOf(def.checks).filter(
    (each) => !ZOD_REFINEMENT.test(Object(each['_zod']).def.check),
  )
  // The definition of a lazy schema caches its target, which can lead back to this node.
  const own = def.type === 'lazy' ? { type: def.type, getter: def.getter, checks } : def
  return Reflect.construct(constr, [copyDefinition(own, { checks, shape: copyFields(def.shape) })])
}

function copyZod3(node: Node): unknown {
  const def: Node = Object(node['_def'])
  const inner = Object(def['schema'])['_def']?.typeName
  // `z.custom` declares a type, as a refinement of `z.any()`.
  if (Object(def['effect']).type === 'refinement')
    return inner === 'ZodAny' ? node : copyPart(def['schema'])
  const changes = {
    checks: listOf(def['checks']).filter(({ kind }) => !ZOD_3_REFINEMENT.test(String(kind))),
    shape: () => copyFields(invoke(def, 'shape')),
    minLength: null,
    maxLength: null,
    exactLength: null,
  }
  return Reflect.construct(node.constructor, [copyDefinition(def, changes)])
}

function copyValibot(node: Node): unknown {
  const pipe = listOf(node['pipe'])
    .filter(({ kind }) => kind !== 'metadata')
    .filter(({ kind, type }) => kind !== 'validation' || !VALIBOT_REFINEMENT.test(String(type)))
    .map(copyPart)
  // The `~run` of a pipe has its items in a closure. That of any other node reads them from `this`.
  const runPipe = (dataset: unknown, config: unknown, index = 0): unknown => {
    if (dataset instanceof Promise) return dataset.then((each) => runPipe(each, config, index))
    if (index === pipe.length || Object(dataset).issues !== undefined) return dataset
    return runPipe(invoke(pipe[index], '~run', dataset, config), config, index + 1)
  }
  const validate = (value: unknown): unknown => invoke(copy, '~run', { value }, {})
  const copy = copyDefinition(node, {
    pipe,
    entries: copyFields(node['entries']),
    '~run': pipe.length > 0 ? runPipe : node['~run'],
    '~standard': { version: 1, vendor: 'valibot', validate },
  })
  return copy
}

function copyArktype(node: Node): unknown {
  return invoke(node['internal'], 'transform', (kind: string, inner: Node) => {
    // A node that is left without constraints would be removed, so a predicate is replaced instead.
    if (kind === 'predicate') return { predicate: () => true }
    if (ARKTYPE_REFINEMENT.test(kind)) return null
    // `transform` does not visit the schemas that follow a morph.
    return kind === 'morph' ? { ...inner, morphs: copyPart(inner['morphs']) } : inner
  })
}
