/**
 * Caches the result of applying each schema shape (`shape.ts`) to one position in a value, which
 * bounds the work on recursive schemas.
 *
 * Every option of a union and every part of an intersection visits the same nested values. Without
 * a cache, a value that is 25 levels deep would be visited 3^25 times by a recursive union with
 * three options.
 *
 * Invariant:
 *   shapes-per-position-are-bounded: At most `SHAPES_MAX` unions, intersections and lazy schemas are applied to one
 *     position, each once.
 */
import type { Issue } from '../schema.ts'
import type { Shape } from './shape.ts'

/** A schema that creates new nodes as it recurses never hits the cache, so it needs a limit. */
const SHAPES_MAX = 256

const TOO_MANY_SHAPES = `more than ${SHAPES_MAX} unions or intersections apply to one nested value. Send the field that selects each union's option, and make a recursive schema refer to itself instead of building a new schema for each level`

/** Thrown when a value reaches a limit on the work that it may cause. */
export class TooComplexError extends Error {
  /** The limit, followed by the issues that were found before it. They can be shown to the sender. */
  readonly issues: readonly Issue[]

  constructor(message: string, found: readonly Issue[] = []) {
    super(message)
    this.issues = [{ message }, ...found]
  }
}

/** The results for one position. */
export class ShapeCache<Result> {
  readonly #results = new Map<Shape, { readonly result: Result }>()

  /** @throws TooComplexError */
  get(shape: Shape, compute: () => Result): Result {
    const cached = this.#results.get(shape)
    if (cached !== undefined) return cached.result
    if (this.#results.size >= SHAPES_MAX) throw new TooComplexError(TOO_MANY_SHAPES)
    const result = compute()
    this.#results.set(shape, { result })
    return result
  }
}
