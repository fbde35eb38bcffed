/**
 * Writes the defaults that a schema declares into encoded data, as if the caller had passed them.
 *
 * Stored work is parsed again for each attempt, so a default such as a random ID would otherwise differ each time.
 * Defaults are read from the schema's definition, because a transform can hide them in the parsed result.
 */
import { isSameData } from './same-data.ts'
import type { Schema } from '../schema.ts'
import { clone, restoreDates } from './dates.ts'
import { encode, type EncoderOptions, Unserializable } from './encoder.ts'
import { defaultOf, shapeOf } from './shape-of-schema.ts'
import {
  ANY,
  candidates,
  type Default,
  fieldShape,
  isPlainObject,
  itemShape,
  type ObjectShape,
  type Shape,
  type UnionOption,
  type UnionShape,
} from './shape.ts'

type Path = readonly (string | number)[]

/**
 * Returns valid data with its defaults, or the same reference if it lacks none.
 *
 * @throws Unserializable for a random default that the schema would not read back unchanged.
 */
export function fillDefaults(schema: Schema, data: unknown, options: EncoderOptions): unknown {
  return new DefaultFiller(options).fill(shapeOf(schema) ?? ANY, data, [], defaultOf(schema))
}

class DefaultFiller {
  readonly #options: EncoderOptions

  constructor(options: EncoderOptions) {
    this.#options = options
  }

  fill(shape: Shape, given: unknown, path: Path, declared?: Default): unknown {
    const data = given === undefined && declared ? this.#create(shape, declared, path) : given
    if (typeof data !== 'object' || data === null) return data
    if (shape.kind === 'object' && isPlainObject(data)) return this.#object(shape, data, path)
    if (shape.kind === 'array' && Array.isArray(data)) {
      const items = data.map((item: unknown, index) =>
        this.fill(itemShape(shape, index, data.length) ?? ANY, item, [...path, index]),
      )
      return items.every((item, index) => Object.is(item, data[index])) ? data : items
    }
    if (shape.kind === 'union') return this.#union(shape, data, path)
    if (shape.kind === 'intersection')
      return shape.parts.reduce<unknown>((filled, part) => this.fill(part(), filled, path), data)
    if (shape.kind === 'dynamic') return this.fill(shape.resolve(data), data, path)
    // Nothing is filled below a preprocessing step, because that step may supply an absent field itself.
    return data
  }

  #object(shape: ObjectShape, data: Readonly<Record<string, unknown>>, path: Path): unknown {
    const changes: [string, unknown][] = []
    for (const key of new Set([...Object.keys(data), ...shape.fields.keys()])) {
      const declared = data[key] === undefined ? shape.defaultOf?.(key) : undefined
      const filled = this.fill(fieldShape(shape, key) ?? ANY, data[key], [...path, key], declared)
      if (!Object.is(filled, data[key])) changes.push([key, filled])
    }
    return changes.length === 0 ? data : { ...data, ...Object.fromEntries(changes) }
  }

  #union(shape: UnionShape, data: object, path: Path): unknown {
    const option = findOption(shape, data)
    const filled = option === undefined ? data : this.fill(option.shape(), data, path)
    // An added field could make the data match an earlier option, which would change its meaning.
    return filled === data || findOption(shape, filled) === option ? filled : data
  }

  /** Returns a default as encoded data, or `undefined` if the schema must apply it when it parses. */
  #create(shape: Shape, { create, skipped }: Default, path: Path): unknown {
    const value = create()
    if (value instanceof Promise) return void value.catch(() => {})
    try {
      const data = encode(shape, value, this.#options)
      if (skipped === undefined) return data
      const verdict = skipped(restoreDates(shape, clone(data)))
      if (verdict instanceof Promise) return undefined
      if (verdict.issues === undefined && isSameData(verdict.value, value)) return data
    } catch (error) {
      if (!(error instanceof Unserializable)) throw error
    }
    // Three values are compared, so that a clock that ticks between two of them does not reject an occasional value.
    const second = create()
    if (isSameData(value, second) || isSameData(second, create())) return undefined
    const message =
      'the default differs each time, but cannot be stored because the schema would change or reject it. ' +
      'Declare the default before the transform, or pass a value'
    throw new Unserializable([{ path, message }])
  }
}

/** Returns the option that the schema takes, or `undefined` if an asynchronous check decides that. */
function findOption(shape: UnionShape, data: unknown): UnionOption | undefined {
  const options = candidates(shape, data)
  if (options.length === 1) return options[0]
  for (const option of options) {
    const verdict = option.parse(restoreDates(option.shape(), clone(data)))
    if (verdict instanceof Promise) return undefined
    if (verdict.issues === undefined) return option
  }
  return undefined
}
