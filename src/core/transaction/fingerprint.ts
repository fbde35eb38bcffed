/**
 * Input fingerprints, which detect an idempotency key that is reused with a different input.
 *
 * A fingerprint covers both the raw input and the parsed input, because neither alone recognizes
 * every retry. The same raw input can parse differently after a deploy adds a default, or when a
 * default comes from the clock. Different raw inputs can parse to the same value, such as `7` and
 * `"7"`, or inputs with a send time that the schema strips.
 *
 * Invariants:
 *   raw-or-parsed-inputs-match: Two inputs match if their raw forms are equal or their parsed forms are equal.
 *   unrepresentable-inputs-compare-raw: If the parsed form cannot be represented as JSON, such as a `Map` or a class
 *     instance, only the raw form is compared.
 *   fingerprints-are-salted: A fingerprint is salted, so a guess of the input can be tested against only one row.
 *   secret-guesses-cost-one-scrypt: For an input with a guessable secret, testing a guess costs one scrypt (ADR 0082).
 */
import { hash, scrypt, scryptSync } from 'node:crypto'
import { canonicalJson, isRepresentableAsJson } from '../model/serialization/json.ts'

/** The stored part of a digest. Only the key's owner could use a collision, against its own request. */
export const DIGEST_BYTES = 16

const SLOW_HASH_BYTES = 32

/** 16 MiB and tens of milliseconds. A change would make retries differ from the stored inputs. */
const SCRYPT_COST = { N: 2 ** 14, r: 8, p: 1 }

/**
 * Returns the digest of the raw input, followed by the digest of the parsed input if the two
 * differ.
 */
export function fingerprint(raw: unknown, parsed: unknown, salt = ''): Uint8Array {
  return Buffer.from(
    formsOf(raw, parsed)
      .map((json) => sha256(salt + json))
      .join(''),
    'hex',
  )
}

/** Like `fingerprint`, for an input that holds a guessable secret (secret-guesses-cost-one-scrypt). */
export async function slowFingerprint(
  raw: unknown,
  parsed: unknown,
  salt: string,
): Promise<Uint8Array> {
  const digests: Buffer[] = []
  // One at a time, so that a fingerprint occupies one thread.
  for (const json of formsOf(raw, parsed)) digests.push(await slowHash(json, salt))
  return Buffer.concat(digests)
}

function slowHash(text: string, salt: string): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(text, salt, DIGEST_BYTES, SCRYPT_COST, (error, digest) =>
      error === null ? resolve(digest) : reject(error),
    )
  })
}

/** Hashes a text that holds a guessable secret, for a caller that cannot wait. */
export function slowHashSync(text: string, salt: string): Buffer {
  return scryptSync(text, salt, SLOW_HASH_BYTES, SCRYPT_COST)
}

function formsOf(raw: unknown, parsed: unknown): readonly string[] {
  const rawJson = canonicalJson(raw)
  const parsedJson = isRepresentableAsJson(parsed) ? canonicalJson(parsed) : rawJson
  return parsedJson === rawJson ? [rawJson] : [rawJson, parsedJson]
}

/** Returns true if two fingerprints identify the same input, or if both are absent. */
export function isSameInput(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  if (one === undefined || other === undefined) return one === other
  const isSame = (from: number, to?: number): boolean =>
    Buffer.compare(one.subarray(from, to), other.subarray(from, to)) === 0
  return isSame(0, DIGEST_BYTES) || isSame(-DIGEST_BYTES)
}

function sha256(text: string): string {
  return hash('sha256', text).slice(0, 2 * DIGEST_BYTES)
}
