/**
 * Parses JSON that is only shown to an operator, without rounding the 64-bit integers that SQL can enqueue.
 */

/** Node.js 22 has this function, but TypeScript does not declare it. */
const { rawJSON }: { readonly rawJSON: (text: string) => unknown } = Object(JSON)

/** Like `JSON.parse`, but an integer beyond 2^53 becomes an object that `JSON.stringify` writes with its digits. */
export function parseExactJson(text: string): unknown {
  return JSON.parse(text, (_key, value: unknown, { source = '' }: { source?: string } = {}) =>
    /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? rawJSON(source) : value,
  )
}
