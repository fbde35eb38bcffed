/**
 * Recognizes errors from any realm. Under Jest, those of Node.js are not instances of the test's `Error` (ADR 0107).
 */

const ERROR_TAGS = new Set(['[object Error]', '[object DOMException]'])

/** Replaces `instanceof Error`. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || ERROR_TAGS.has(Object.prototype.toString.call(value))
}
