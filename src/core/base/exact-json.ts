/**
 * Parses JSON that is only shown to an operator, without rounding the 64-bit integers that SQL can enqueue.
 */

/** Like `JSON.parse`, but an integer beyond 2^53 becomes an object that `JSON.stringify` writes with its digits. */
export function parseExactJson(text: string): unknown {
  return JSON.parse(text, (_key, value: unknown, { source = '' }) =>
    /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? JSON.rawJSON(source) : value,
  )
}
