/**
 * Recognizes inputs that hold a guessable secret, such as a password, by the names of their fields.
 *
 * A stored hash of such an input must be slow to compute (ADR 0082). Tokens and API keys are not
 * included, because they cannot be guessed.
 *
 * Invariant:
 *   only-schema-fields-are-secret: If the schema's fields are known, only their names count. A client therefore cannot
 *     make an ordinary command slow by adding a field.
 */
import type { Schema } from '../schema.ts'
import { childrenOf } from './dates.ts'
import { shapeOf } from './shape-of-schema.ts'
import { ANY, isPlainObject, type Shape } from './shape.ts'
import { isZod3 } from './zod3.ts'

/** Matches a name in snake case. */
const SECRET_NAME =
  /pass_?(word|wd|phrase|code)|(^|_)(pass|pwd?|pin|secret|otp|cv[cv]|ssn|card_?(number|no)|security_(code|answer))(_?(code|number|confirmation|\d))?$/

/** Such a field can hold a card's number, or a token that stands for the card. */
const CARD_NAME = /(^|_)card$/
const CARD_NUMBER = /^[\d -]{13,23}$/

/** Ends the search through a schema that creates new nodes as it recurses. */
const SHAPES_MAX = 2_000

const known = new WeakMap<Schema, ReadonlySet<string> | 'unknown'>()

/** Returns true if the JSON of an input, or the result of parsing it, holds a guessable secret. */
export function holdsSecret(schema: Schema, json: unknown, parsed: unknown = json): boolean {
  const names = known.getOrInsertComputed(schema, () => findSecretNames(schema))
  if (names === 'unknown') return hasSecret(parsed, isSecretName)
  return names.size > 0 && hasSecret(json, (name) => names.has(name))
}

function findSecretNames(schema: Schema): ReadonlySet<string> | 'unknown' {
  const root = shapeOf(schema) ?? ANY
  // Stored hashes were made without knowing the fields of a Zod 3 schema, and must still match.
  if (root.kind === 'any' || isZod3(schema)) return 'unknown'
  const names = new Set<string>()
  const seen = new Set<Shape>([root])
  for (const shape of seen) {
    if (shape.kind === 'dynamic' || seen.size > SHAPES_MAX) return 'unknown'
    if (shape.kind === 'object')
      for (const name of shape.fields.keys()) if (isSecretName(name)) names.add(name)
    for (const child of childrenOf(shape)) seen.add(child())
  }
  return names
}

/** Returns true if a field with this name can hold a guessable secret. */
export function isSecretName(name: string): boolean {
  const words = toSnakeCase(name)
  return SECRET_NAME.test(words) || CARD_NAME.test(words)
}

function hasSecret(value: unknown, isSecret: (name: string) => boolean): boolean {
  if (Array.isArray(value)) return value.some((item) => hasSecret(item, isSecret))
  if (!isPlainObject(value)) return false
  return Object.entries(value).some(
    ([name, field]) => (isSecret(name) && isSecretValue(name, field)) || hasSecret(field, isSecret),
  )
}

/** Returns true if the value of a field with a secret's name is a secret. */
export function isSecretValue(name: string, value: unknown): boolean {
  if (!CARD_NAME.test(toSnakeCase(name)))
    return value !== undefined && value !== null && typeof value !== 'boolean'
  const number = isPlainObject(value) ? value['number'] : value
  return typeof number === 'string' && CARD_NUMBER.test(number)
}

function toSnakeCase(name: string): string {
  return name.replaceAll(/(?<=[a-z\d])(?=[A-Z])|-/g, '_').toLowerCase()
}
