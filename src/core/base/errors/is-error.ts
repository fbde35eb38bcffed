/**
 * Recognizes errors from any realm. Under Jest, those of Node.js are not instances of the test's `Error` (ADR 0107).
 */

/** Replaces `instanceof Error`. `Error.isError` alone misses the errors of libraries that only inherit the prototype. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value)
}
