/**
 * Finds the shape of a schema, whichever supported library it comes from.
 */
import type { Schema } from '../schema.ts'
import { arktypeShape } from './arktype.ts'
import { ANY, type Default, type Shape } from './shape.ts'
import { valibotDefault, valibotShape } from './valibot.ts'
import { zodDefault, zodShape } from './zod.ts'
import { zod3Default, zod3Shape } from './zod3.ts'

const known = new WeakMap<Schema, Shape | undefined>()

/**
 * The shape of a schema's input, or `undefined` if Holdfast cannot read the library's definitions.
 */
export function shapeOf(schema: Schema): Shape | undefined {
  const cached = known.get(schema)
  if (cached !== undefined || known.has(schema)) return cached
  const { vendor } = schema['~standard']
  const shape =
    vendor === 'holdfast' || vendor === 'unchecked'
      ? ANY
      : (zodShape(schema) ?? zod3Shape(schema) ?? valibotShape(schema) ?? arktypeShape(schema))
  known.set(schema, shape)
  return shape
}

/** The default of a whole value. ArkType has defaults only for the parts of one. */
export function defaultOf(schema: Schema): Default | undefined {
  return zodDefault(schema) ?? zod3Default(schema) ?? valibotDefault(schema)
}
