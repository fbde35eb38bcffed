/**
 * Reads the shape of an ArkType 2 or 3 schema from its node tree.
 *
 * ArkType keeps undeclared keys by default and does not record an explicit `'+': 'ignore'`. Only an
 * index signature therefore counts as declaring other keys.
 */
import type { Schema } from '../schema.ts'
import {
  ANY,
  DATE,
  isOpaque,
  type LazyShape,
  memoized,
  type Parse,
  parserOf,
  scalarOf,
  type Shape,
  toDefault,
} from './shape.ts'
import { customShape, instanceShape } from './temporal-shapes.ts'

/** Each property exists only for the kinds that use it. */
interface ArkNode extends Schema {
  readonly kind: string
  readonly allows: (value: unknown) => boolean
  readonly inner: {
    readonly in?: ArkNode
    readonly morphs?: readonly unknown[]
    readonly domain?: unknown
    readonly proto?: unknown
    readonly unit?: unknown
  }
  readonly branches: readonly ArkNode[]
  readonly resolution: ArkNode
  readonly basis?: ArkNode | null
  readonly structure?: Structure
}

interface Property {
  readonly key: string | symbol
  readonly value: ArkNode
  readonly inner: { readonly default?: unknown }
}

interface Structure {
  readonly props: readonly Property[]
  readonly index?: readonly { readonly signature: ArkNode; readonly value: ArkNode }[]
  readonly undeclared?: string
  readonly sequence?: {
    readonly prefix?: readonly ArkNode[]
    readonly defaultables?: readonly (readonly [ArkNode, unknown])[]
    readonly optionals?: readonly ArkNode[]
    readonly variadic?: ArkNode
    readonly postfix?: readonly ArkNode[]
  }
}

/** The shape of an ArkType schema, or `undefined` if the schema is not from ArkType. */
export function arktypeShape(schema: Schema): Shape | undefined {
  const node = schema['~standard'].vendor === 'arktype' && 'internal' in schema && schema.internal
  return isNode(node) ? shapeOf(node)() : undefined
}

function isNode(value: unknown): value is ArkNode {
  return typeof Reflect.get(Object(value), 'allows') === 'function'
}

const shapeOf: (node: ArkNode) => LazyShape = memoized(read)

function read(node: ArkNode): Shape {
  switch (node.kind) {
    case 'alias':
      return shapeOf(node.resolution)()
    case 'union': {
      const options = node.branches.map((branch) => ({
        shape: shapeOf(branch),
        parse: checkerOf(branch),
      }))
      return { kind: 'union', options, isOrdered: false }
    }
    case 'morph':
      return readMorph(node)
    case 'intersection':
      if (node.structure !== undefined) return withArrays(node, readStructure(node.structure))
      return readConstrained(node)
    case 'unit':
      return { kind: 'scalar', values: [node.inner.unit] }
    case 'proto':
      return Reflect.get(Object(node.inner.proto), 'name') === 'Date'
        ? DATE
        : instanceShape(node.inner.proto)
    default:
      return node.inner.domain === 'object' ? ANY : scalarOf(node.inner.domain)
  }
}

function readConstrained(node: ArkNode): Shape {
  const basis = node.basis ? shapeOf(node.basis)() : ANY
  return isOpaque(basis) ? customShape(checkerOf(node)) : basis
}

function readMorph(node: ArkNode): Shape {
  // ArkType 2 keeps the input in `in`, and ArkType 3 as the first of `morphs`.
  const { in: input, morphs = [] } = node.inner
  const [head, ...tail] = input === undefined ? morphs : [input, ...morphs]
  const first = isNode(head) ? shapeOf(head)() : ANY
  const next = isOpaque(first)
    ? tail.filter(isNode).find((each) => !isOpaque(shapeOf(each)()))
    : undefined
  if (next === undefined) return first
  // A morph may read any field, so no field can safely be removed. `parse` returns its input
  // unchanged, which makes the encoder reject any value that has undeclared fields.
  return { kind: 'preprocessed', inner: shapeOf(next), parse: (value) => ({ value }) }
}

function readStructure({ props, index = [], undeclared, sequence }: Structure): Shape {
  if (sequence !== undefined) {
    const { prefix = [], defaultables = [], optionals = [], variadic, postfix = [] } = sequence
    const first = [...prefix, ...defaultables.map(([item]) => item), ...optionals].map(shapeOf)
    const rest = variadic && shapeOf(variadic)
    return { kind: 'array', first, rest, last: postfix.map(shapeOf), isStrict: true }
  }
  return {
    kind: 'object',
    fields: new Map(props.map(({ key, value }) => [String(key), shapeOf(value)])),
    rest: index.map(({ signature, value }) => ({
      matches: (key: string) => signature.allows(key),
      shape: shapeOf(value),
    })),
    needsKey: (key) => props.some((each) => each.key === key && distinguishesUndefined(each)),
    defaultOf: (key) => toDefault(props.find((each) => each.key === key)?.inner.default),
    acceptsArray: true,
    isStrict: undeclared === 'reject',
  }
}

/** ArkType applies a default only to an absent key, and a morph only to a present one. */
function distinguishesUndefined({ value, inner }: Property): boolean {
  if (!value.allows(undefined)) return false
  const verdict = parserOf(value)(undefined)
  return 'default' in inner || Reflect.get(verdict, 'value') !== undefined
}

/** An index signature for all strings also accepts arrays. `object.json` relies on that. */
function withArrays(node: ArkNode, shape: Shape): Shape {
  if (shape.kind !== 'object' || shape.fields.size > 0) return shape
  const [only, ...others] = shape.rest
  if (others.length > 0 || only?.matches?.('0') !== true) return shape
  const array: Shape = { kind: 'array', first: [], rest: only.shape, last: [], isStrict: true }
  const options = [shape, array].map((each) => ({ shape: () => each, parse: checkerOf(node) }))
  return { kind: 'union', options, isOrdered: false }
}

/** Checks a value without running morphs. */
function checkerOf(node: ArkNode): Parse {
  return (value) => (node.allows(value) ? { value } : { issues: [] })
}
