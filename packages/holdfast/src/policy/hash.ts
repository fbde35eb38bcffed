/**
 * A number for a text: the same everywhere, and as good as drawn.
 *
 * Not for secrets, and not against people who choose their texts to collide.
 *
 * Source: FNV-1a, with the last step of MurmurHash3, without which texts that differ in their last letter are neighbours.
 */
import { fnv1aString } from '../world/index.ts'

/** A whole number of 32 bits; another `seed` gives other numbers. */
export function hash32(text: string, seed = 0): number {
  let hash = fnv1aString(text, seed)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
