/**
 * Recognizes a ciphertext (values-cannot-imitate-ciphertexts in `keyring.ts`).
 */
import { assert } from '../base/errors/assert.ts'

/** How every ciphertext begins. */
export const CIPHERTEXT_PREFIX = '[ "encrypted" ,'

/** The JSON text that stands for a value which has not been decrypted. */
export const UNDECRYPTED: string = `${CIPHERTEXT_PREFIX}"unreadable"]`

/**
 * This is added to the version of an encrypted event. Its payload is stored as `jsonb`, which keeps no spaces, and the
 * version travels with it through every broker. A subscriber of version 0.4 leaves such an event to a newer one.
 */
export const ENCRYPTED_VERSION = 1_000_000

/** The claims of a worker that has keys have this in their `owner`. */
export const KEYED_OWNER = '/keyed'

/** True if a stored text is encrypted. */
export function isCiphertext(text: string): boolean {
  return text.startsWith(CIPHERTEXT_PREFIX)
}

/** Returns the condition that the text of a column is a ciphertext. */
export const isCiphertextSql = (text: string): string =>
  `starts_with(${text}, '${CIPHERTEXT_PREFIX}')`

/** Every parser of stored text calls this, so a reader that forgets to decrypt cannot pass a ciphertext on. */
export function assertDecrypted(text: string): void {
  assert(!isCiphertext(text), 'a stored value is decrypted before it is parsed')
}
