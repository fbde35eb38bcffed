/**
 * Encrypts the payloads of events. The producer encrypts one, and only the subscriber decrypts it, so it stays encrypted
 * in the outbox, in a broker, while it waits for a retry and as a dead letter.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { ENCRYPTED_VERSION } from './ciphertext.ts'
import type { Keyring } from './keyring.ts'
import { NO_KEYS } from './values.ts'

/** What decides the place of a payload, and whether it is encrypted. */
interface EventIdentity {
  readonly id: string
  /** The type, such as `orders.placed`. */
  readonly event: string
  readonly version?: number | undefined
}

function describe({ event, id }: EventIdentity, version: number): string {
  return JSON.stringify([event, id, version])
}

/** Returns the payload and the version to store for a payload's JSON, or `undefined` if it is stored as it is. */
export function encryptPayload(
  keyring: Keyring | undefined,
  identity: EventIdentity,
  json: string,
): { readonly payload: string; readonly version: number } | undefined {
  const { version = 1 } = identity
  if (keyring?.isEncrypting !== true || version > ENCRYPTED_VERSION) return undefined
  const payload = keyring.encrypt(json, describe(identity, version))
  return { payload, version: version + ENCRYPTED_VERSION }
}

/** Returns an event with its own payload and version. @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED (effect none) */
export function decryptEvent<Event extends EventIdentity & { readonly payload: unknown }>(
  keyring: Keyring | undefined,
  stored: Event,
): Event {
  const version = (stored.version ?? 1) - ENCRYPTED_VERSION
  if (version < 1) return stored
  const what = `the payload of ${stored.event}`
  if (typeof stored.payload !== 'string')
    throw new HoldfastError('HF_DECRYPTION_FAILED', { detail: `${what} is not a ciphertext` })
  const json = (keyring ?? NO_KEYS).decrypt(stored.payload, [describe(stored, version)], what)
  return { ...stored, version, payload: JSON.parse(json) }
}
