/**
 * Reads the shape of a Valibot schema from its public properties.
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
  toDefault,
  withFallback,
} from './shape.ts'
import { customShape, instanceShape } from './temporal-shapes.ts'

/** Each property exists only for the types that use it. */
interface ValibotNode extends Schema {
  readonly kind: string
  readonly type: string
  readonly pipe?: readonly [ValibotNode, ...ValibotNode[]]
  readonly entries: Readonly<Record<string, ValibotNode>>
  readonly rest?: ValibotNode
  /** The schema of a record's keys, or the name of a variant's discriminator. */
  readonly key: ValibotNode & string
  readonly value: ValibotNode
  readonly item: ValibotNode
  readonly items: readonly ValibotNode[]
  readonly options: readonly ValibotNode[]
  readonly literal: unknown
  readonly class: unknown
  readonly wrapped?: ValibotNode
  readonly default?: unknown
  readonly getter: (value: unknown) => ValibotNode | Promise<ValibotNode>
}

/** The shape of a Valibot schema, or `undefined` if the schema is not from Valibot. */
export function valibotShape(schema: Schema): Shape | undefined {
  const isValibot = schema['~standard'].vendor === 'valibot' && '~run' in schema
  // The vendor and `~run` identify it.
  return isValibot ? shapeOf(schema as Schema as ValibotNode)() : undefined
}

/** The default of a Valibot schema, or `undefined` if it has none or is from another library. */
export function valibotDefault(schema: Schema | undefined): Default | undefined {
  if (schema?.['~standard'].vendor !== 'valibot') return undefined
  // The default of `nullable` replaces null, and not an absent value.
  return Reflect.get(schema, 'type') === 'nullable'
    ? undefined
    : toDefault(Reflect.get(schema, 'default'))
}

const shapeOf: (node: ValibotNode) => LazyShape = memoized((node) => {
  const shape = node.pipe === undefined ? read(node) : readPipe(node, node.pipe)
  // A literal with a fallback accepts other values too.
  return 'fallback' in node ? withFallback(shape) : shape
})

/** Types whose values the schema does not describe. JSON cannot hold a map or a set in any case. */
const OPAQUE = new Set(['any', 'unknown', 'map', 'set', 'blob', 'file'])

const OBJECTS = new Set(['object', 'loose_object', 'strict_object', 'object_with_rest'])
const TUPLES = new Set(['tuple', 'loose_tuple', 'strict_tuple', 'tuple_with_rest'])

function read(node: ValibotNode): Shape {
  if (OBJECTS.has(node.type) || TUPLES.has(node.type)) return readContainer(node)
  switch (node.type) {
    case 'record': {
      const rest = [{ shape: shapeOf(node.value) }]
      const keys = shapeOf(node.key)
      return { kind: 'object', fields: new Map(), keys, rest, acceptsArray: true, isStrict: true }
    }
    case 'array':
      return { kind: 'array', first: [], rest: shapeOf(node.item), last: [], isStrict: true }
    case 'union':
    case 'variant': {
      const options = node.options.map((each) => ({ shape: shapeOf(each), parse: parserOf(each) }))
      const discriminator = node.type === 'variant' ? node.key : undefined
      return { kind: 'union', options, isOrdered: true, discriminator }
    }
    case 'intersect':
      return { kind: 'intersection', parts: node.options.map(shapeOf) }
    case 'lazy':
      return { kind: 'dynamic', resolve: (value) => resolveLazy(node, value) }
    case 'date':
      return DATE
    case 'instance':
      return instanceShape(node.class)
    case 'custom':
      return customShape(parserOf(node))
    case 'literal':
      return { kind: 'scalar', values: [node.literal] }
    case 'picklist':
    case 'enum':
      return { kind: 'scalar', values: node.options }
    default:
      if (node.wrapped !== undefined) return shapeOf(node.wrapped)()
      return OPAQUE.has(node.type) ? ANY : scalarOf(node.type)
  }
}

function readContainer(node: ValibotNode): Shape {
  const isStrict = node.type.startsWith('strict_')
  const rest = node.type.startsWith('loose_') ? anyShape : node.rest && shapeOf(node.rest)
  if (TUPLES.has(node.type))
    return { kind: 'array', first: node.items.map(shapeOf), rest, last: [], isStrict }
  const fields = new Map(Object.entries(node.entries).map(([key, field]) => [key, shapeOf(field)]))
  const needsKey = (key: string): boolean =>
    fields.has(key) && transformsUndefined(node.entries[key])
  return {
    kind: 'object',
    fields,
    rest: rest === undefined ? [] : [{ shape: rest }],
    needsKey,
    defaultOf: (key) => valibotDefault(node.entries[key]),
    acceptsArray: true,
    isStrict,
  }
}

/**
 * Valibot runs the pipe of an optional field for `undefined`, but not for an absent key without a
 * default.
 */
function transformsUndefined(field: ValibotNode | undefined): boolean {
  if (field === undefined || field.default !== undefined || !hasTransform(field)) return false
  const verdict = parserOf(field)(undefined)
  return verdict instanceof Promise || (verdict.issues === undefined && verdict.value !== undefined)
}

function hasTransform({ kind, pipe }: ValibotNode): boolean {
  return kind === 'transformation' || pipe?.some(hasTransform) === true
}

function readPipe(node: ValibotNode, [head, ...tail]: NonNullable<ValibotNode['pipe']>): Shape {
  const first = shapeOf(head)()
  if (!isOpaque(first)) return first
  const next = tail.find((each) => each.kind === 'schema' && !isOpaque(shapeOf(each)()))
  if (next === undefined) return first
  return { kind: 'preprocessed', inner: shapeOf(next), parse: parserOf(node) }
}

function resolveLazy(node: ValibotNode, value: unknown): Shape {
  const chosen = node.getter(value)
  if (!(chosen instanceof Promise)) return shapeOf(chosen)()
  // The fields of an asynchronous lazy schema are not known yet, so only scalars may be sent here.
  chosen.catch(() => {})
  return SCALAR
}
