/**
 * Turns timestamps in received JSON back into `Date` objects, where the schema expects a `Date`.
 */
import { parseTimestamp } from '../world/index.ts'
import {
  candidates,
  fieldShape,
  isPlainObject,
  itemShape,
  type LazyShape,
  type Shape,
  type UnionShape,
} from './shape.ts'

/** The value with its dates restored. The argument is not modified. */
export function restoreDates(shape: Shape, value: unknown): unknown {
  if (shape.kind === 'date') return (typeof value === 'string' && parseTimestamp(value)) || value
  if (value === null || value === undefined || !mayHoldDate(shape)) return value
  if (shape.kind === 'object' && isPlainObject(value)) {
    const restored = { ...value }
    for (const key of Object.keys(value)) {
      const field = fieldShape(shape, key)
      if (field !== undefined) restored[key] = restoreDates(field, value[key])
    }
    return restored
  }
  if (shape.kind === 'array' && Array.isArray(value)) {
    return value.map((item: unknown, index) => {
      const inner = itemShape(shape, index, value.length)
      return inner === undefined ? item : restoreDates(inner, item)
    })
  }
  if (shape.kind === 'intersection')
    return shape.parts.reduce<unknown>((restored, part) => restoreDates(part(), restored), value)
  if (shape.kind === 'dynamic') return restoreDates(shape.resolve(value), value)
  return shape.kind === 'union' ? restoreInUnion(shape, value) : value
}

function restoreInUnion(shape: UnionShape, value: unknown): unknown {
  const options = candidates(shape, value)
  for (const option of options) {
    const restored = restoreDates(option.shape(), value)
    if (options.length === 1) return restored
    const verdict = option.parse(restored)
    if (verdict instanceof Promise || verdict.issues === undefined) return restored
  }
  return value
}

/** A schema that creates new nodes as it recurses has no end, so the search assumes a date beyond this. */
const SHAPES_MAX = 2_000

const holdsDate = new WeakMap<Shape, boolean>()

/** False if the shape has no date at any depth, which makes `restoreDates` free for most schemas. */
function mayHoldDate(root: Shape): boolean {
  const cached = holdsDate.get(root)
  if (cached !== undefined) return cached
  const seen = new Set([root])
  let isFound = false
  for (const shape of seen) {
    isFound = shape.kind === 'date' || shape.kind === 'dynamic' || seen.size > SHAPES_MAX
    if (isFound) break
    for (const child of childrenOf(shape)) seen.add(child())
  }
  holdsDate.set(root, isFound)
  return isFound
}

/** A preprocessing function receives plain JSON, so nothing below it is restored. */
function childrenOf(shape: Shape): readonly LazyShape[] {
  if (shape.kind === 'object')
    return [...shape.fields.values(), ...shape.rest.map((each) => each.shape)]
  if (shape.kind === 'array')
    return [...shape.first, ...shape.last, ...(shape.rest === undefined ? [] : [shape.rest])]
  if (shape.kind === 'union') return shape.options.map((each) => each.shape)
  return shape.kind === 'intersection' ? shape.parts : []
}
