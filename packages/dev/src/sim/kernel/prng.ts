/**
 * Seeded random numbers, from which the simulator makes all of its decisions.
 *
 * Each decision is a hash of its own name, such as (seed, 'request-loss:orders>payments', 4),
 * instead of the next number in a shared sequence. Removing one fault therefore changes no other
 * decision, which makes a failing run comparable with the same run without that fault. Only user
 * code draws from a sequence, and each incarnation of a process has its own.
 *
 * Invariants:
 *   randomness-depends-only-on-arguments: `randomFor` and `RandomStream` depend only on their arguments, not on a clock
 *     or shared counter.
 *   names-give-unrelated-decisions: Different names produce unrelated decisions.
 *
 * Based on counter-based random numbers (Salmon et al., SC 2011). The mixer is the MurmurHash3
 * finalizer, and the stream is sfc32 from PractRand.
 */
import { fnv1aString, type Random } from 'holdfast/internal'

/** The number of distinct 32-bit values. */
export const TWO_TO_32 = 4_294_967_296

/** Returns a number in [0, 1) that depends only on the seed, the name and the ordinal. */
export function randomFor(seed: number, name: string, ordinal = 0): number {
  const keyed = mix(mix(seed) ^ fnv1aString(name))
  return mix(keyed + Math.imul(ordinal + 1, 0x9e3779b1)) / TWO_TO_32
}

/** Mixes a 32-bit number so that each input bit affects every output bit. */
export function mix(number: number): number {
  let mixed = number
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b)
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
  return (mixed ^ (mixed >>> 16)) >>> 0
}

/** An independent random sequence, for code that does not name its decisions. */
export class RandomStream implements Random {
  #a: number
  #b: number
  #c: number
  #counter = 1

  constructor(seed: number, name: string) {
    this.#a = mix(mix(seed) ^ fnv1aString(name))
    this.#b = mix(this.#a + 1)
    this.#c = mix(this.#b + 2)
    // The author of sfc32 recommends discarding 12 outputs to diffuse the seed.
    for (let round = 0; round < 12; round += 1) this.bits()
  }

  /** Returns 32 random bits. */
  bits(): number {
    const sum = (((this.#a + this.#b) | 0) + this.#counter) | 0
    this.#counter = (this.#counter + 1) | 0
    this.#a = this.#b ^ (this.#b >>> 9)
    this.#b = (this.#c + (this.#c << 3)) | 0
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0
    return sum >>> 0
  }

  float(): number {
    return this.bits() / TWO_TO_32
  }

  bytes(length: number): Uint8Array {
    const bytes = new Uint8Array(length)
    for (let index = 0; index < bytes.length; index += 1) bytes[index] = this.bits() & 0xff
    return bytes
  }
}
