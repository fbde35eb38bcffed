/**
 * Reads the shape of a Zod 3 schema from `_def`. Zod 3 implements Standard Schema from version 3.24.
 */
import type { Schema } from '../schema.ts'
import {
  ANY,
  DATE,
  type Default,
  isOpaque,
  type LazyShape,
  memoized,
  parserOf,
  SCALAR,
  scalarOf,
  type Shape,
  type UnionOption,
  withFallback,
} from './shape.ts'
import { customShape } from './temporal-shapes.ts'

interface ZodNode extends Schema {
  readonly _def: Definition
  safeParse(value: unknown): { readonly success: boolean }
}

/** Each property exists only for the types that use it. */
interface Definition {
  readonly typeName: string
  readonly coerce?: boolean
  readonly shape: () => Readonly<Record<string, ZodNode>>
  readonly catchall: ZodNode
  readonly unknownKeys: 'strip' | 'strict' | 'passthrough'
  readonly keyType: ZodNode
  readonly valueType: ZodNode
  readonly type: ZodNode
  readonly items: readonly ZodNode[]
  readonly rest: ZodNode | null
  readonly options: readonly ZodNode[]
  readonly discriminator?: string
  readonly left: ZodNode
  readonly right: ZodNode
  readonly in: ZodNode
  readonly out: ZodNode
  readonly schema: ZodNode
  readonly effect: { readonly type: string }
  readonly innerType?: ZodNode
  readonly defaultValue: () => unknown
  readonly getter: () => ZodNode
  readonly value: unknown
  readonly values: Readonly<Record<string, unknown>>
}

/** True if the schema is from Zod 3. */
export function isZod3(schema: Schema): boolean {
  return schema['~standard'].vendor === 'zod' && '_def' in schema && !('_zod' in schema)
}

/** The shape of a Zod 3 schema, or `undefined` for any other. */
export function zod3Shape(schema: Schema): Shape | undefined {
  // Every Zod 3 schema has `_def`.
  return isZod3(schema) ? shapeOf(schema as ZodNode)() : undefined
}

/** The default of a Zod 3 schema, or `undefined` if it has none or is from another library. */
export function zod3Default(schema: Schema): Default | undefined {
  // Every Zod 3 schema has `_def`.
  return isZod3(schema) ? findDefault(schema as ZodNode) : undefined
}

function findDefault(node: ZodNode | undefined): Default | undefined {
  if (node === undefined) return undefined
  const def = node['_def']
  switch (def.typeName) {
    case 'ZodDefault':
      return { create: def.defaultValue }
    case 'ZodOptional':
      return undefined
    case 'ZodEffects':
      return def.effect.type === 'preprocess' ? undefined : findDefault(def.schema)
    case 'ZodPipeline':
      return findDefault(def.in)
    case 'ZodBranded':
      return findDefault(def.type)
    default:
      return findDefault(def.innerType)
  }
}

const shapeOf: (node: ZodNode) => LazyShape = memoized(read)

/** Types whose values the schema does not describe. `z.custom` is a refined `ZodAny`. */
const OPAQUE = new Set(['ZodAny', 'ZodUnknown', 'ZodMap', 'ZodSet'])

function read(node: ZodNode): Shape {
  const def = node['_def']
  switch (def.typeName) {
    case 'ZodObject':
      return readObject(def)
    case 'ZodRecord': {
      const rest = [{ shape: shapeOf(def.valueType) }]
      return { kind: 'object', fields: new Map(), keys: shapeOf(def.keyType), rest, isStrict: true }
    }
    case 'ZodArray':
      return { kind: 'array', first: [], rest: shapeOf(def.type), last: [], isStrict: true }
    case 'ZodTuple': {
      const rest = def.rest ? shapeOf(def.rest) : undefined
      return { kind: 'array', first: def.items.map(shapeOf), rest, last: [], isStrict: true }
    }
    case 'ZodUnion':
    case 'ZodDiscriminatedUnion': {
      const options = readOptions(def.options)
      return { kind: 'union', options, isOrdered: true, discriminator: def.discriminator }
    }
    case 'ZodIntersection':
      return { kind: 'intersection', parts: [shapeOf(def.left), shapeOf(def.right)] }
    case 'ZodEffects':
      if (def.effect.type === 'preprocess') return preprocessed(node, def.schema)
      return def.effect.type === 'refinement' && def.schema['_def'].typeName === 'ZodAny'
        ? customShape(parserOf(node))
        : shapeOf(def.schema)()
    case 'ZodPipeline':
      return isOpaque(shapeOf(def.in)()) ? preprocessed(node, def.out) : shapeOf(def.in)()
    case 'ZodLazy':
      return shapeOf(def.getter())()
    case 'ZodBranded':
      return shapeOf(def.type)()
    default: {
      if (def.innerType === undefined) return readLeaf(def)
      const inner = shapeOf(def.innerType)()
      return def.typeName === 'ZodCatch' ? withFallback(inner) : inner
    }
  }
}

/**
 * If a union takes a timestamp as a string, a date arrives as one. Stored runs have started that way, and must
 * replay.
 */
function readOptions(nodes: readonly ZodNode[]): readonly UnionOption[] {
  const takesTimestamp = nodes.some(
    (each) =>
      each['_def'].typeName === 'ZodString' && each.safeParse('2000-01-01T00:00:00.000Z').success,
  )
  return nodes.map((each) => ({
    shape: takesTimestamp && each['_def'].typeName === 'ZodDate' ? () => SCALAR : shapeOf(each),
    parse: parserOf(each),
  }))
}

function readLeaf({ typeName, coerce, value, values }: Definition): Shape {
  if (typeName === 'ZodDate') return coerce === true ? SCALAR : DATE
  if (typeName === 'ZodLiteral') return { kind: 'scalar', values: [value] }
  if (typeName === 'ZodEnum' || typeName === 'ZodNativeEnum')
    return { kind: 'scalar', values: Object.values(values) }
  return OPAQUE.has(typeName) ? ANY : scalarOf(typeName.slice('Zod'.length).toLowerCase())
}

function readObject({ shape, catchall, unknownKeys }: Definition): Shape {
  const fields = new Map(Object.entries(shape()).map(([key, field]) => [key, shapeOf(field)]))
  const defaultOf = (key: string): Default | undefined => findDefault(shape()[key])
  if (catchall['_def'].typeName !== 'ZodNever')
    return {
      kind: 'object',
      fields,
      defaultOf,
      rest: [{ shape: shapeOf(catchall) }],
      isStrict: false,
    }
  const rest = unknownKeys === 'passthrough' ? [{ shape: () => ANY }] : []
  return { kind: 'object', fields, defaultOf, rest, isStrict: unknownKeys === 'strict' }
}

function preprocessed(node: ZodNode, next: ZodNode): Shape {
  const inner = shapeOf(next)
  return isOpaque(inner()) ? ANY : { kind: 'preprocessed', inner, parse: parserOf(node) }
}
