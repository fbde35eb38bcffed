/**
 * Encrypts and decrypts the values of jobs and runs, and defines their places. Without a key, and for a value from
 * before the key, the text stays as it is.
 */
import { type HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { isCiphertext } from './ciphertext.ts'
import { Keyring } from './keyring.ts'

/** The primary key of a row of `hf.job`, with the keys of the process that uses the row. */
export interface Place {
  readonly keyring?: Keyring | undefined
  readonly name: string
  readonly tenant: string
  readonly id: string
}

/** Which of the values of a row is meant. */
export type Part =
  | 'input'
  | 'result'
  | 'checkpoint'
  | 'progress'
  | 'proposal'
  | 'failure'
  | 'fingerprint'
  | 'record of the input'
  | 'pushed event'
  | `${'step' | 'event' | 'event key' | 'chunk'} ${string}`

/** Returns the part for an event that a run holds. */
export function eventPart({ type, number }: { type: string; number: number }): Part {
  return `event ${number} ${type}`
}

/** The keyring of a process that has none. It can say which key is missing. */
export const NO_KEYS: Keyring = new Keyring({})

/** Returns the place of a row. */
export function placeOf(
  keyring: Keyring | undefined,
  { name, tenant, id }: Omit<Place, 'keyring'>,
): Place {
  return { keyring, name, tenant, id }
}

/** Like `placeOf`, for a primary key as an array. */
export function placeOfKey(
  keyring: Keyring | undefined,
  [name, tenant, id]: readonly [string, string, string],
): Place {
  return { keyring, name, tenant, id }
}

function describe({ name, tenant }: Place, id: string, part: Part): string {
  return JSON.stringify([name, tenant, id, part])
}

/** Returns the text to store. */
export function encrypt<Text extends string | null | undefined>(
  place: Place | undefined,
  part: Part,
  text: Text,
): Text | string {
  if (place?.keyring?.isEncrypting !== true || !text) return text
  return place.keyring.encrypt(text, describe(place, place.id, part))
}

/**
 * Reverses `encrypt`. `sharedId` is the `SHARED_ID_SQL` of the row, for its input.
 *
 * @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED (effect none)
 */
export function decrypt<Text extends string | null | undefined>(
  place: Place | undefined,
  part: Part,
  text: Text,
  sharedId?: string | null,
): Text | string {
  if (!text || !isCiphertext(text)) return text
  const ids = sharedId ? [sharedId, place?.id ?? ''] : [place?.id ?? '']
  const places = place === undefined ? [] : ids.map((id) => describe(place, id, part))
  return (place?.keyring ?? NO_KEYS).decrypt(text, places, `the stored ${part}`)
}

/**
 * SQL copies some inputs to rows whose IDs are not known when they are encrypted. Those are bound to what the rows
 * share instead: the schedule, which its jobs have in their context, or the unique key.
 */
export const SHARED_ID_SQL = `coalesce(context->>'schedule', split_part(unique_key, '!', 1))`

/** Returns what `decrypt` returns, or else a JSON string that tells an operator why the value cannot be shown. */
export function decryptToShow<Text extends string | null | undefined>(
  place: Place,
  part: Part,
  text: Text,
  sharedId?: string | null,
): Text | string {
  try {
    return decrypt(place, part, text, sharedId)
  } catch (error) {
    return JSON.stringify(explainUnreadable(error))
  }
}

/** Returns the text that an operator sees in place of a value. Any error but that of a decryption is thrown again. */
export function explainUnreadable(error: unknown): string {
  if (isUnreadable(error)) return `${error.code}: ${error.detail}`
  throw error
}

/** True for the errors of a decryption. */
export function isUnreadable(error: unknown): error is HoldfastError {
  return isHoldfastError(error, 'HF_KEY_MISSING') || isHoldfastError(error, 'HF_DECRYPTION_FAILED')
}

/** The numbers of a progress stay readable, and its message is encrypted. */
interface StoredProgress {
  readonly message?: string | undefined
  readonly encrypted?: string | undefined
}

/** Returns the fields to store for the message of a progress. */
export function encryptMessage(
  place: Place | undefined,
  message: string | undefined,
): StoredProgress {
  if (place?.keyring?.isEncrypting !== true || !message) return { message }
  return { message: undefined, encrypted: encrypt(place, 'progress', message) }
}

/** Returns a progress for someone who may not read payloads. */
export function withoutMessage<Progress extends StoredProgress>(
  progress: Progress,
): Omit<Progress, 'encrypted'> {
  const { encrypted: _encrypted, ...counts } = progress
  return { ...counts, message: undefined }
}

/** Returns a progress with its message. A message that cannot be decrypted is replaced by the reason. */
export function decryptProgress<Progress extends StoredProgress | null | undefined>(
  place: Place,
  progress: Progress,
): Progress {
  if (progress?.encrypted === undefined) return progress
  const { encrypted, ...counts } = progress
  let message: string
  try {
    message = decrypt(place, 'progress', encrypted)
  } catch (error) {
    message = explainUnreadable(error)
  }
  // Only the stored form has `encrypted`.
  return { ...counts, message } as Progress
}
