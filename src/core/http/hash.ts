/**
 * A deterministic, well-distributed 32-bit string hash. It is not cryptographic and does not resist
 * deliberate collisions.
 *
 * Source: FNV-1a followed by the MurmurHash3 finalizer. Without the finalizer, strings that differ
 * only in their last character have similar hashes.
 */
import { fnv1aString } from '../base/world/fnv.ts'

/** Hashes a string to an unsigned 32-bit integer. Each `seed` gives different results. */
export function hash32(text: string, seed = 0): number {
  let hash = fnv1aString(text, seed)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
