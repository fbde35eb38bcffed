/**
 * Describes the shape of a schema as JSON, so that two processes can compare their schemas.
 */
import type { Schema } from '../index.ts'
import { shapeOf } from './shape-of-schema.ts'
import type { LazyShape, Shape } from './shape.ts'

/** A recursive schema can create new parts without end. */
const PARTS_MAX = 2_000
const DEPTH_MAX = 16

/** Returns `undefined` for an unknown library. Different schemas can have the same description. */
export function describeShape(schema: Schema): unknown {
  let parts = 0
  const describe = (shape: Shape | undefined, depth: number): unknown => {
    parts += 1
    if (shape === undefined || parts > PARTS_MAX || depth > DEPTH_MAX) return undefined
    const children = childrenOf(shape).map(([name, child]) => [
      name,
      describe(child?.(), depth + 1),
    ])
    return [
      shape.kind,
      shape.kind === 'scalar' ? [shape.type, shape.values?.map(String)] : children,
    ]
  }
  return describe(shapeOf(schema), 0)
}

function childrenOf(shape: Shape): readonly (readonly [string, LazyShape | undefined])[] {
  if (shape.kind === 'object') {
    const fields = [...shape.fields].toSorted(([one], [other]) => (one < other ? -1 : 1))
    return [...fields, ...unnamed(shape.rest.map((each) => each.shape))]
  }
  if (shape.kind === 'array') return unnamed([...shape.first, shape.rest, ...shape.last])
  if (shape.kind === 'union') return unnamed(shape.options.map((each) => each.shape))
  if (shape.kind === 'intersection') return unnamed(shape.parts)
  return shape.kind === 'preprocessed' ? unnamed([shape.inner]) : []
}

function unnamed<T>(items: readonly T[]): readonly (readonly [string, T])[] {
  return items.map((item) => ['', item])
}
