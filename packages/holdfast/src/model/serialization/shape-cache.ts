/**
 * Caches the result of applying each schema shape (`shape.ts`) to one position in a value, which
 * bounds the work on recursive schemas.
 *
 * Every option of a union and every part of an intersection visits the same nested values. Without
 * a cache, a value that is 25 levels deep would be visited 3^25 times by a recursive union with
 * three options.
 *
 * Invariant:
 *   K1. At most `SHAPES_MAX` unions, intersections and lazy schemas are applied to one position,
 *       each once.
 */
import type { Shape } from './shape.ts'

/** A schema that creates new nodes as it recurses never hits the cache, so it needs a limit. */
const SHAPES_MAX = 256

/** Thrown when a value reaches the limit of K1. The message is safe to show to the sender. */
export class TooComplexError extends Error {
  constructor() {
    super(
      `more than ${SHAPES_MAX} unions or intersections apply to one nested value. Send the field that selects each union's option, and make a recursive schema refer to itself instead of building a new schema for each level`,
    )
  }
}

/** The results for one position. */
export class ShapeCache<Result> {
  readonly #results = new Map<Shape, { readonly result: Result }>()

  /** @throws TooComplexError */
  get(shape: Shape, compute: () => Result): Result {
    const cached = this.#results.get(shape)
    if (cached !== undefined) return cached.result
    if (this.#results.size >= SHAPES_MAX) throw new TooComplexError()
    const result = compute()
    this.#results.set(shape, { result })
    return result
  }
}
