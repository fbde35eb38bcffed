/**
 * Stops the serialization of a value that is too large, before its copy or its text has used up the memory.
 *
 * A value can be far larger as JSON than in memory, as when it has shared references, holes or a `Buffer`.
 *
 * Invariant:
 *   counted-size-is-a-lower-bound: The count never exceeds the bytes of the JSON, so no value within its limit is
 *     stopped. The text is at most a small multiple of the count, and its caller checks the exact size.
 */

/** The limit of a value that a job or a workflow stores. */
export const STORED_BYTES_MAX = 1_048_576

/**
 * The limit of an event's payload. A consumer accepts 1,048,576 bytes, which leaves room for the envelope and an
 * ordering key of 1,024 characters.
 */
export const PAYLOAD_BYTES_MAX = 1_000_000

/** The largest limit of any value. */
export const VALUE_BYTES_MAX = 8_388_608

/** The JSON of a value would exceed its limit. */
export class TooLargeError extends Error {
  constructor(bytesMax: number) {
    super(`it has more than ${bytesMax} bytes, which is the limit`)
  }
}

/** Counts the bytes of one value's JSON (counted-size-is-a-lower-bound). */
export class SizeCounter {
  /** Set it back to discard a part that was counted. */
  bytes = 0
  readonly #bytesMax: number

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** @throws TooLargeError */
  add(bytes: number): void {
    this.bytes += bytes
    if (this.bytes > this.#bytesMax) throw new TooLargeError(this.#bytesMax)
  }

  /** Counts a value without its fields and items. @throws TooLargeError */
  addValue(value: unknown): void {
    if (typeof value === 'string') this.add(value.length + '""'.length)
    else this.add(typeof value === 'object' ? '{}'.length : 1)
  }

  /** Counts the name of a field. @throws TooLargeError */
  addKey(key: string): void {
    this.add(key.length + '"":'.length)
  }

  /** Call it before `toJSON`, with which a `Buffer` creates an array of all its bytes. @throws TooLargeError */
  checkBuffer(value: unknown): void {
    if (Buffer.isBuffer(value) && value.length > this.#bytesMax)
      throw new TooLargeError(this.#bytesMax)
  }
}

type Replacer = (this: unknown, key: string, value: unknown) => unknown

/** Like `JSON.stringify`, but stops when the text is certain to exceed `bytesMax`. @throws TooLargeError */
export function stringifyBounded(root: unknown, bytesMax: number, replacer?: Replacer): string {
  const size = new SizeCounter(bytesMax)
  size.checkBuffer(root)
  return JSON.stringify(root, function count(this: unknown, key, given: unknown) {
    const value = replacer === undefined ? given : replacer.call(this, key, given)
    const isItem = Array.isArray(this)
    if (!isItem && ['undefined', 'function', 'symbol'].includes(typeof value)) return value
    if (!isItem && key !== '') size.addKey(key)
    size.addValue(value)
    if (typeof value !== 'object' || value === null) return value
    // A list of the items or the keys of a long array would itself be too large.
    if ((Array.isArray(value) || ArrayBuffer.isView(value)) && lengthOf(value) > bytesMax)
      throw new TooLargeError(bytesMax)
    for (const inner of Object.values(value)) size.checkBuffer(inner)
    return value
  })
}

function lengthOf(list: object): number {
  return Number(Reflect.get(list, 'length'))
}
