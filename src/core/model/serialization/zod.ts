/**
 * Reads the shape of a Zod 4 or Zod Mini schema from `_zod.def`, which Zod documents for library
 * authors.
 */
import type { Schema } from '../schema.ts'
import {
  ANY,
  anyShape,
  DATE,
  type Default,
  isOpaque,
  type LazyShape,
  memoized,
  parserOf,
  SCALAR,
  scalarOf,
  type Shape,
  withFallback,
} from './shape.ts'
import { customShape, instanceShape } from './temporal-shapes.ts'

interface ZodNode extends Schema {
  readonly _zod: {
    readonly def: Definition
    readonly values?: ReadonlySet<unknown>
    readonly bag: { readonly Class?: unknown }
    /** The schema to which this one adds a check or metadata. */
    readonly parent?: ZodNode
  }
}

/** Each property exists only for the types that use it. */
interface Definition {
  readonly type: string
  readonly coerce?: boolean
  readonly shape: Readonly<Record<string, ZodNode>>
  readonly catchall?: ZodNode
  readonly keyType: ZodNode
  readonly valueType: ZodNode
  readonly mode?: string
  readonly element: ZodNode
  readonly items: readonly ZodNode[]
  readonly rest?: ZodNode | null
  readonly options: readonly ZodNode[]
  readonly discriminator?: string
  readonly left: ZodNode
  readonly right: ZodNode
  readonly in: ZodNode
  readonly out: ZodNode
  readonly innerType?: ZodNode
  /** A getter, which calls the default if it is a function. */
  readonly defaultValue: unknown
  readonly getter: () => ZodNode
}

/** The shape of a Zod schema, or `undefined` if the schema is not from Zod 4. */
export function zodShape(schema: Schema): Shape | undefined {
  // Every Zod 4 schema has `_zod`.
  return '_zod' in schema ? shapeOf(schema as ZodNode)() : undefined
}

/** The default of a Zod 4 schema, or `undefined` if it has none or is from another library. */
export function zodDefault(schema: Schema): Default | undefined {
  // Every Zod 4 schema has `_zod`.
  return '_zod' in schema ? findDefault(schema as ZodNode) : undefined
}

function findDefault(node: ZodNode | undefined): Default | undefined {
  if (node === undefined) return undefined
  const { def } = node['_zod']
  if (def.type === 'pipe') return findDefault(def.in)
  if (def.innerType === undefined) return undefined
  const create = (): unknown => def.defaultValue
  if (def.type === 'prefault') return { create }
  if (def.type === 'default') return { create, skipped: parserOf(def.innerType) }
  const inner = findDefault(def.innerType)
  if (inner === undefined || def.type !== 'optional') return inner
  // Only the schema knows whether `optional` applies a default that it wraps.
  return Reflect.get(parserOf(node)(undefined), 'value') === undefined ? undefined : inner
}

const shapeOf: (node: ZodNode) => LazyShape = memoized(read)

/** Types whose values the schema does not describe. JSON cannot hold a map or a set in any case. */
const OPAQUE = new Set(['any', 'unknown', 'transform', 'map', 'set', 'file'])

function read(node: ZodNode): Shape {
  const { def, values } = node['_zod']
  switch (def.type) {
    case 'object':
      return readObject(def)
    case 'record':
      return readRecord(def)
    case 'array':
      return { kind: 'array', first: [], rest: shapeOf(def.element), last: [], isStrict: true }
    case 'tuple': {
      const rest = def.rest ? shapeOf(def.rest) : undefined
      return { kind: 'array', first: def.items.map(shapeOf), rest, last: [], isStrict: true }
    }
    case 'union': {
      const options = def.options.map((each) => ({ shape: shapeOf(each), parse: parserOf(each) }))
      return { kind: 'union', options, isOrdered: true, discriminator: def.discriminator }
    }
    case 'intersection':
      return { kind: 'intersection', parts: [shapeOf(def.left), shapeOf(def.right)] }
    case 'pipe':
      return readPipe(node)
    case 'lazy':
      return shapeOf(def.getter())()
    case 'date':
      return def.coerce === true ? SCALAR : DATE
    case 'custom': {
      const declared = findClass(node)
      return declared === undefined ? customShape(parserOf(node)) : instanceShape(declared)
    }
    default:
      if (def.innerType !== undefined) return readWrapper(def.type, def.innerType)
      if (OPAQUE.has(def.type)) return ANY
      return values === undefined ? scalarOf(def.type) : { kind: 'scalar', values: [...values] }
  }
}

/** Returns the argument of `z.instanceof`. */
function findClass(node: ZodNode): unknown {
  const { bag, parent } = node['_zod']
  return bag.Class ?? (parent && findClass(parent))
}

function readObject({ shape, catchall }: Definition): Shape {
  const fields = new Map(Object.entries(shape).map(([key, field]) => [key, shapeOf(field)]))
  const isStrict = catchall?.['_zod'].def.type === 'never'
  const rest = catchall === undefined || isStrict ? [] : [{ shape: shapeOf(catchall) }]
  return { kind: 'object', fields, rest, isStrict, defaultOf: (key) => findDefault(shape[key]) }
}

function readRecord({ keyType, valueType, mode }: Definition): Shape {
  const shape = shapeOf(valueType)
  if (mode !== 'loose') {
    // A record requires each key of an enum, and converts a key that must be a number.
    const fields = new Map([...(keyType['_zod'].values ?? [])].map((key) => [String(key), shape]))
    const keys = keyType['_zod'].def.type === 'number' ? undefined : shapeOf(keyType)
    return { kind: 'object', fields, keys, rest: [{ shape }], isStrict: true }
  }
  const parseKey = parserOf(keyType)
  const matches = (key: string): boolean => !Reflect.get(parseKey(key), 'issues')
  const rest = [{ matches, shape }, { shape: anyShape }]
  return { kind: 'object', fields: new Map(), rest, isStrict: true }
}

function readPipe(node: ZodNode): Shape {
  const { def } = node['_zod']
  const first = shapeOf(def.in)()
  if (!isOpaque(first) || isOpaque(shapeOf(def.out)())) return first
  return { kind: 'preprocessed', inner: shapeOf(def.out), parse: parserOf(node) }
}

/** `optional`, `nullable`, `default`, `readonly` and the like. */
function readWrapper(type: string, inner: ZodNode): Shape {
  const shape = shapeOf(inner)()
  // A literal with `catch` accepts other values too.
  return type === 'catch' ? withFallback(shape) : shape
}
