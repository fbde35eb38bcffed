/**
 * The 32-bit FNV-1a hash. It is not cryptographic and does not resist deliberate collisions.
 *
 * The results must never change: outbox partitions are stored in the database, and saved simulation
 * seeds replay only while the hash stays the same.
 *
 * Source: Fowler, Noll and Vo, "The FNV Non-Cryptographic Hash Algorithm".
 */

/** The initial state of an FNV-1a hash. */
export const FNV_OFFSET_BASIS = 0x811c9dc5

const FNV_PRIME = 0x01000193

/**
 * Adds one value of up to 32 bits to a hash state, and returns the new state as a signed integer.
 */
export function fnv1aStep(state: number, value: number): number {
  return Math.imul(state ^ value, FNV_PRIME)
}

/** Hashes bytes to an unsigned 32-bit integer. This is standard FNV-1a. */
export function fnv1aBytes(bytes: Uint8Array): number {
  let state = FNV_OFFSET_BASIS
  for (const byte of bytes) state = fnv1aStep(state, byte)
  return state >>> 0
}

/**
 * Hashes the UTF-16 code units of a string to an unsigned 32-bit integer. For text outside ASCII,
 * the result differs from `fnv1aBytes` of its UTF-8 encoding.
 */
export function fnv1aString(text: string, seed = 0): number {
  let state = FNV_OFFSET_BASIS ^ seed
  for (let index = 0; index < text.length; index += 1)
    state = fnv1aStep(state, text.charCodeAt(index))
  return state >>> 0
}
