/**
 * Encrypts the responses in the inbox, and hashes its fingerprints with a key. Both keep the parts by which an erasure
 * finds a row (`erased-responses.ts`).
 */
import { isCiphertext } from '../encryption/ciphertext.ts'
import { NO_KEYS } from '../encryption/values.ts'
import { DIGEST_BYTES, isSameInput } from './fingerprint.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { ONCE_SCOPE } from './inbox-id.ts'

/** The part of a claim of the inbox that is needed here. */
interface Claim {
  readonly scope: string
  readonly id: string
  readonly fingerprint?: Uint8Array | undefined
  readonly keyring?: Keyring | undefined
}

/** The JSON that routes and `runOnce` store. The application's values are in other members. */
interface Frame {
  readonly erasedWith?: string
  readonly encrypted?: string
  readonly owner?: string
}

const ENCRYPTED_FRAME = /^\{(?:"erasedWith":"[^"]*",)?"encrypted":/

const hasFrame = ({ scope }: Claim): boolean => scope.split(':', 1)[0] === ONCE_SCOPE

const placeOf = ({ scope, id }: Claim): string => JSON.stringify([scope, id])

/** Returns the text to store for the body of a response. */
export function encryptResponse(claim: Claim, body: string): string {
  if (claim.keyring?.isEncrypting !== true || body === '') return body
  const encrypted = claim.keyring.encrypt(body, placeOf(claim))
  if (!hasFrame(claim)) return encrypted
  const { erasedWith, owner }: Frame = JSON.parse(body)
  return JSON.stringify({ erasedWith, encrypted, owner })
}

/** Reverses `encryptResponse`. @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED (effect none) */
export function decryptResponse(claim: Claim, stored: string): string {
  const isFramed = hasFrame(claim) && ENCRYPTED_FRAME.test(stored)
  if (!isFramed && !isCiphertext(stored)) return stored
  const { encrypted = stored }: Frame = isFramed ? JSON.parse(stored) : {}
  return (claim.keyring ?? NO_KEYS).decrypt(encrypted, [placeOf(claim)], 'the stored response')
}

/** Returns the fingerprint as each key would store it. The bytes between its two digests stay as they are. */
function listKeyed(claim: Claim, fingerprint: Uint8Array): readonly Uint8Array[] {
  const { keyring = NO_KEYS } = claim
  const parsed = keyring.hashes(fingerprint.subarray(-DIGEST_BYTES))
  return keyring.hashes(fingerprint.subarray(0, DIGEST_BYTES)).map((raw, index) => {
    const keyed = Buffer.from(fingerprint)
    raw?.copy(keyed, 0, 0, DIGEST_BYTES)
    parsed[index]?.copy(keyed, keyed.length - DIGEST_BYTES, 0, DIGEST_BYTES)
    return keyed
  })
}

/** Returns the fingerprint to store. Without the key, it confirms no guess of the input. */
export function storedFingerprint(claim: Claim): Uint8Array | null {
  const { fingerprint = null, keyring } = claim
  if (fingerprint === null || keyring?.isEncrypting !== true) return fingerprint
  return listKeyed(claim, fingerprint)[0] ?? null
}

/** True if a stored fingerprint is that of the claim's input, under any key or from before the first. */
export function hasSameInput(stored: Uint8Array | undefined, claim: Claim): boolean {
  const { fingerprint } = claim
  if (isSameInput(stored, fingerprint)) return true
  if (fingerprint === undefined) return false
  return listKeyed(claim, fingerprint).some((keyed) => isSameInput(stored, keyed))
}
