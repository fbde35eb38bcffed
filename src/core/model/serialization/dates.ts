/**
 * Turns timestamps in received JSON back into `Date` objects and `Temporal` values, where the schema expects one.
 *
 * Invariants:
 *   accepted-text-stays-text: If a union accepts a value without `Temporal` values, none of its texts becomes one.
 */
import { temporalTypesOfText } from '../../base/time/temporal.ts'
import { parseTimestamp } from '../../base/world/timestamp.ts'
import { ShapeCache } from './shape-cache.ts'
import {
  type AnyShape,
  type ArrayShape,
  candidates,
  fieldShape,
  isPlainObject,
  itemShape,
  type LazyShape,
  type ObjectShape,
  type Parse,
  type Shape,
  type UnionShape,
} from './shape.ts'

/**
 * The value with its dates restored. The argument is not modified, and parts without a date are not
 * copied.
 *
 * @throws TooComplexError, or whatever a function of the schema throws.
 */
export function restoreDates(shape: Shape, value: unknown): unknown {
  return mayHoldDate(shape) ? new DateRestorer(true).restore(shape, value) : value
}

/** Like `restoreDates`, but without `Temporal` values, which is how a union tries a value first. */
export function restoreOnlyDates(shape: Shape, value: unknown): unknown {
  return mayHoldDate(shape) ? new DateRestorer(false).restore(shape, value) : value
}

/**
 * Visits only parts of the original value, never a copy, so that their identity can be the cache
 * key.
 */
class DateRestorer {
  readonly #caches = new Map<object, ShapeCache<unknown>>()
  readonly #restoresTemporal: boolean
  /** Exists once a text has become a `Temporal` value. */
  #withoutTemporal: DateRestorer | undefined

  constructor(restoresTemporal: boolean) {
    this.#restoresTemporal = restoresTemporal
  }

  restore(shape: Shape, value: unknown): unknown {
    if (shape.kind === 'any') return this.#temporal(shape, value)
    if (typeof value === 'string') {
      if (shape.kind === 'date') return parseTimestamp(value) ?? value
      const isTime = mayHoldDate(shape) && temporalTypesOfText(value).length > 0
      return isTime ? this.#composite(shape, value) : value
    }
    if (typeof value !== 'object' || value === null || !mayHoldDate(shape)) return value
    if (shape.kind === 'object') return isPlainObject(value) ? this.#object(shape, value) : value
    if (shape.kind === 'array') return Array.isArray(value) ? this.#array(shape, value) : value
    const cache = this.#caches.getOrInsertComputed(value, () => new ShapeCache())
    return cache.get(shape, () => this.#composite(shape, value))
  }

  #temporal({ toTemporal }: AnyShape, value: unknown): unknown {
    if (toTemporal === undefined) return value
    if (typeof value !== 'string') return toTemporal(value)
    const restored = this.#restoresTemporal ? toTemporal(value) : value
    if (restored !== value) this.#withoutTemporal ??= new DateRestorer(false)
    return restored
  }

  #object(shape: ObjectShape, value: Readonly<Record<string, unknown>>): unknown {
    let copy: Record<string, unknown> | undefined
    for (const key of Object.keys(value)) {
      const field = fieldShape(shape, key)
      const restored = field === undefined ? value[key] : this.restore(field, value[key])
      if (restored !== value[key]) (copy ??= { ...value })[key] = restored
    }
    return copy ?? value
  }

  #array(shape: ArrayShape, items: readonly unknown[]): unknown {
    let copy: unknown[] | undefined
    for (const [index, item] of items.entries()) {
      const inner = itemShape(shape, index, items.length)
      const restored = inner === undefined ? item : this.restore(inner, item)
      if (restored !== item) (copy ??= [...items])[index] = restored
    }
    return copy ?? items
  }

  /** Handles the shapes that apply other shapes to the same value. */
  #composite(shape: Shape, value: unknown): unknown {
    if (shape.kind === 'union') return this.#union(shape, value)
    if (shape.kind === 'dynamic') return this.restore(shape.resolve(value), value)
    if (shape.kind === 'intersection') {
      const parts = shape.parts.map((part) => this.restore(part(), value))
      return parts.reduce((left, right) => mergeDates(value, left, right), value)
    }
    if (shape.kind !== 'preprocessed') return value
    // The preprocessing function may convert timestamps itself, so it receives dates only if it
    // rejects the plain JSON.
    const restored = this.restore(shape.inner(), value)
    return restored === value || acceptsWithoutThrowing(shape.parse, value) ? value : restored
  }

  #union(shape: UnionShape, value: unknown): unknown {
    const options = candidates(shape, value)
    const results = options.map((option) => this.restore(option.shape(), value))
    if (options.length === 1) return results[0]
    if (this.#withoutTemporal !== undefined) {
      // See accepted-text-stays-text.
      const plain = this.#withoutTemporal.restore(shape, value)
      if (options.some(({ parse }) => acceptsWithoutThrowing(parse, plain))) return plain
    }
    // The options after the last one that finds a date all give the unchanged value.
    const relevant = options.slice(0, results.findLastIndex((each) => each !== value) + 1)
    const chosen = relevant.findIndex(({ parse }, index) => accepts(parse, results[index]))
    return chosen < 0 ? value : results[chosen]
  }
}

/**
 * Returns true if `parse` accepts the value or is asynchronous. It gets a copy, because a transform
 * may modify its argument.
 */
function accepts(parse: Parse, value: unknown): boolean {
  const verdict = parse(clone(value))
  return verdict instanceof Promise || verdict.issues === undefined
}

/** Like `accepts`, for a function that may throw on a value of another type, as on a string in place of a `Date`. */
export function acceptsWithoutThrowing(parse: Parse, value: unknown): boolean {
  try {
    return accepts(parse, value)
  } catch {
    return false
  }
}

/** Copies the arrays and plain objects of a value. */
export function clone(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(clone)
  if (!isPlainObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, clone(field)]))
}

/** Combines two restorations of `original`, keeping the dates of both. */
function mergeDates(original: unknown, left: unknown, right: unknown): unknown {
  if (left === original) return right
  if (right === original || right === left) return left
  const mergeAt = (key: string | number): unknown => {
    const read = (parent: unknown): unknown => Reflect.get(Object(parent), key)
    return mergeDates(read(original), read(left), read(right))
  }
  if (Array.isArray(original)) return original.map((_, index) => mergeAt(index))
  if (!isPlainObject(original)) return left
  return Object.fromEntries(Object.keys(original).map((key) => [key, mergeAt(key)]))
}

/**
 * The most shapes that `mayHoldDate` visits before it assumes that there is a date. A schema that
 * creates new nodes as it recurses would otherwise be searched forever.
 */
const SHAPES_MAX = 2_000

const holdsDate = new WeakMap<Shape, boolean>()

/**
 * False if the shape has no date at any depth, which makes `restoreDates` free for most schemas.
 */
function mayHoldDate(root: Shape): boolean {
  const cached = holdsDate.get(root)
  if (cached !== undefined) return cached
  const seen = new Set([root])
  let isFound = false
  for (const shape of seen) {
    const isTime = shape.kind === 'date' || (shape.kind === 'any' && shape.toTemporal !== undefined)
    isFound = isTime || shape.kind === 'dynamic' || seen.size > SHAPES_MAX
    if (isFound) break
    for (const child of childrenOf(shape)) seen.add(child())
  }
  holdsDate.set(root, isFound)
  return isFound
}

/** Returns the shapes that a shape contains, apart from those that depend on a value. */
export function childrenOf(shape: Shape): readonly LazyShape[] {
  if (shape.kind === 'preprocessed') return [shape.inner]
  if (shape.kind === 'object')
    return [...shape.fields.values(), ...shape.rest.map((each) => each.shape)]
  if (shape.kind === 'array')
    return [...shape.first, ...shape.last, ...(shape.rest === undefined ? [] : [shape.rest])]
  if (shape.kind === 'union') return shape.options.map((each) => each.shape)
  return shape.kind === 'intersection' ? shape.parts : []
}
