/**
 * Input fingerprints, which detect an idempotency key that is reused with a different input.
 *
 * A fingerprint covers both the raw input and the parsed input, because neither alone recognizes
 * every retry. The same raw input can parse differently after a deploy adds a default, or when a
 * default comes from the clock. Different raw inputs can parse to the same value, such as `7` and
 * `"7"`, or inputs with a send time that the schema strips.
 *
 * Invariants:
 *   F1. Two inputs match if their raw forms are equal or their parsed forms are equal.
 *   F2. If the parsed form cannot be represented as JSON, such as a `Map` or a class instance, only
 *       the raw form is compared.
 */
import { createHash } from 'node:crypto'
import { canonicalJson, isRepresentableAsJson } from '../model/serialization/index.ts'

/** The length of a SHA-256 digest. */
const DIGEST_BYTES = 32

/**
 * Returns the digest of the raw input, followed by the digest of the parsed input if the two
 * differ.
 */
export function fingerprint(raw: unknown, parsed: unknown): Uint8Array {
  const rawJson = canonicalJson(raw)
  const parsedJson = isRepresentableAsJson(parsed) ? canonicalJson(parsed) : rawJson
  return parsedJson === rawJson ? sha256(rawJson) : Buffer.concat([rawJson, parsedJson].map(sha256))
}

/** Returns true if two fingerprints identify the same input, or if both are absent. */
export function isSameInput(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  if (one === undefined || other === undefined) return one === other
  const isSame = (from: number, to?: number): boolean =>
    Buffer.compare(one.subarray(from, to), other.subarray(from, to)) === 0
  return isSame(0, DIGEST_BYTES) || isSame(-DIGEST_BYTES)
}

function sha256(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
