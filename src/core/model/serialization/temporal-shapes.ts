/**
 * The shapes of the schemas that can declare a `Temporal` value, which JSON holds as its text.
 *
 * No library has a schema of its own for them. An application names the class, as in `z.instanceof`, or writes a
 * check, as in `z.custom`. Neither describes any other value, so both shapes are of the kind `any`.
 */
import {
  isTemporal,
  parseTemporal,
  type TemporalClass,
  temporalTypeOf,
  temporalTypesOfText,
} from '../../base/time/temporal.ts'
import { acceptsWithoutThrowing } from './dates.ts'
import { ANY, type Parse, type Shape } from './shape.ts'

/** The shape of a schema that accepts the instances of a class, which can be that of a polyfill. */
export function instanceShape(declared: unknown): Shape {
  const type = temporalTypeOf(Reflect.get(Object(declared), 'prototype'))
  if (type === undefined) return ANY
  const toTemporal = (value: unknown): unknown => {
    const hasType = isTemporal(value) && temporalTypeOf(value) === type
    const text = hasType && value.constructor !== declared ? value.toJSON() : value
    if (typeof text !== 'string') return value
    // The tag of its prototype identifies the class.
    return parseTemporal(type, text, declared as TemporalClass) ?? value
  }
  return { kind: 'any', temporalType: type, toTemporal }
}

/**
 * The shape of a schema that is a function of the application. A text becomes a `Temporal` value only if the function
 * accepts that value, and neither the text nor just any object.
 */
export function customShape(parse: Parse): Shape {
  const accepts = (value: unknown): boolean => acceptsWithoutThrowing(parse, value)
  const toTemporal = (value: unknown): unknown => {
    if (typeof value !== 'string') return value
    const types = temporalTypesOfText(value)
    if (types.length === 0 || accepts(value) || accepts({})) return value
    return types.flatMap((type) => parseTemporal(type, value) ?? []).find(accepts) ?? value
  }
  return { kind: 'any', toTemporal }
}
