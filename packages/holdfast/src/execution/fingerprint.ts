/**
 * What tells one input from another under the same key: how it was sent, and how its schema read it.
 *
 * Intuition: who asks again asks the same, and neither half alone can see it. After a deploy that adds a default, or
 * where a clock gives one, the schema reads another value in the same words. And where one caller writes `7` and
 * another `"7"`, or adds the time at which he sends it, the words differ and the value does not.
 *
 * Invariants:
 *   F1. Inputs are the same if they were sent alike, or read alike.
 *   F2. What a schema hides from JSON, in a `Map` or a class, is told apart by how it was sent alone.
 */
import { createHash } from 'node:crypto'
import { canonicalJson, isToldByJson } from '../serialization/index.ts'

/** Of a SHA-256. */
const DIGEST_BYTES = 32

/** The fingerprint of an input: one digest, or a second one where the schema read something else than was sent. */
export function fingerprint(sent: unknown, read: unknown): Uint8Array {
  const asSent = canonicalJson(sent)
  const asRead = isToldByJson(read) ? canonicalJson(read) : asSent
  return asRead === asSent ? digestOf(asSent) : Buffer.concat([asSent, asRead].map(digestOf))
}

/** True if two fingerprints, or their absence, are of one input. */
export function isOneInput(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  if (one === undefined || other === undefined) return one === other
  const isSame = (from: number, to?: number): boolean =>
    Buffer.compare(one.subarray(from, to), other.subarray(from, to)) === 0
  return isSame(0, DIGEST_BYTES) || isSame(-DIGEST_BYTES)
}

function digestOf(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
