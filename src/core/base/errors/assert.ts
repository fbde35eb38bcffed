/**
 * Assertions for internal invariants. A violation is a bug that callers cannot handle, so it is not
 * a `HoldfastError`.
 *
 * The message states the invariant that should have held, not the action that was attempted.
 */

/** Throws if `condition` is false. Use it only for invariants, never to validate input. */
export function assert(condition: unknown, invariant: string): asserts condition {
  if (!condition) throw new InvariantError(invariant)
}

/** Marks the branch that an exhaustive `switch` cannot reach. */
export function unreachable(value: never): never {
  throw new InvariantError(`unexpected case: ${JSON.stringify(value)}`)
}

class InvariantError extends Error {
  override readonly name: string = 'InvariantError'
}
