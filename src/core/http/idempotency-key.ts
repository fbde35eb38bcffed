/**
 * Derives, validates, parses and formats idempotency keys.
 *
 * A key identifies one intended effect. All attempts of a call carry the same key, so it is created
 * before the first attempt. If the contract declares a key function, both sides derive the key from
 * the input.
 *
 * Invariants:
 *   keys-are-safe-to-store: A key has 1 to 255 characters and no control characters, so it is safe in a table row and
 *     in a log.
 *   caller-keys-are-printable-ascii: A key that the caller chose is printable ASCII, which is what a header can carry.
 *   bare-keys-are-literal: A header without quotes is the key as a whole, even if it contains a semicolon. Stored keys
 *     depend on that.
 *
 * Follows IETF draft-ietf-httpapi-idempotency-key-header, in which the value is a quoted
 * structured-field string. The draft defines no parameters, so they are ignored.
 */
import { createHash } from 'node:crypto'
import { HoldfastError } from '../base/errors/error.ts'
import { parseStructuredString } from './structured-string.ts'

const CHARS_MAX = 255
const PRINTABLE = /^[\x20-\x7e]{1,255}$/
const VISIBLE = /^[\x21-\x7e]{1,255}$/
/** Matches visible ASCII without quotes or backslashes. */
const PLAIN = /^[\x21\x23-\x5b\x5d-\x7e]{1,255}$/

/**
 * Derives the key from a validated input, using the contract's key function.
 *
 * @throws HF_IDEMPOTENCY_KEY_INVALID (effect none) if the function returns an invalid key.
 */
export function deriveKey(rule: (input: never) => string, input: unknown): string {
  // The function was declared for the output of this input's schema. Its result is checked below.
  const key: unknown = rule(input as never)
  if (typeof key === 'string' && isKey(key)) return key
  const found = typeof key === 'string' ? `${key.length} characters` : `a ${typeof key}`
  throw new HoldfastError('HF_IDEMPOTENCY_KEY_INVALID', {
    detail: `the contract's idempotencyKey function returned ${found} for this input, but a key needs 1 to ${CHARS_MAX} characters and no control characters`,
    fix: 'In the input schema, limit the length and characters of the fields that the key is derived from.',
  })
}

function isKey(key: string): boolean {
  // oxlint-disable-next-line no-control-regex -- this rejects control characters. PostgreSQL cannot store NUL.
  return key !== '' && key.length <= CHARS_MAX && key.isWellFormed() && !/[\0-\x1f\x7f]/.test(key)
}

/**
 * Validates a key that the caller chose, and returns it.
 *
 * @throws HF_IDEMPOTENCY_KEY_INVALID (effect none) unless the key has 1 to 255 printable ASCII
 *   characters.
 */
export function validateKey(key: string): string {
  if (PRINTABLE.test(key)) return key
  throw new HoldfastError('HF_IDEMPOTENCY_KEY_INVALID', {
    detail: `the idempotency key has ${key.length} characters, but it must have 1 to ${CHARS_MAX}, all printable ASCII`,
  })
}

/**
 * Returns the event ID of a verified webhook as its key.
 *
 * @throws HF_IDEMPOTENCY_KEY_MISSING or HF_IDEMPOTENCY_KEY_INVALID (effect none).
 */
export function readEventId(eventId: unknown): string {
  if (typeof eventId === 'string') return validateKey(eventId)
  throw new HoldfastError('HF_IDEMPOTENCY_KEY_MISSING', {
    detail: 'the webhook has no event ID',
    fix: "Send the event ID, or derive the command's idempotencyKey from its input.",
  })
}

/**
 * Parses an `Idempotency-Key` header. The value can be a quoted string, or unquoted as in Stripe's
 * API.
 *
 * @throws HF_IDEMPOTENCY_KEY_MISSING or HF_IDEMPOTENCY_KEY_INVALID (effect none).
 */
export function readKey(text: string | undefined): string {
  if (text === undefined || text === '') {
    throw new HoldfastError('HF_IDEMPOTENCY_KEY_MISSING', {
      detail: 'the request has no Idempotency-Key header',
    })
  }
  // A bare key has no space, because a repeated header arrives as its values with a comma and a space between them.
  const isBare = !text.startsWith('"') && !text.includes(' ')
  const key = isBare ? text : parseStructuredString(text)
  if (key !== undefined) return validateKey(key)
  throw new HoldfastError('HF_IDEMPOTENCY_KEY_INVALID', {
    detail:
      'the Idempotency-Key header is neither a key without spaces nor one valid quoted string of printable ASCII',
    fix: 'Send the header once, and put a key with spaces in double quotes.',
  })
}

/**
 * Formats the header for a key. A key that is not visible ASCII is sent as its SHA-256 hash. That
 * includes one with a space, because providers have stored its hash, and many refuse spaces.
 */
export function writeKey(key: string): string {
  // This fast path covers almost every key, and is ten times cheaper than escaping.
  if (PLAIN.test(key)) return `"${key}"`
  return `"${writeUnquotedKey(key).replaceAll(/["\\]/g, String.raw`\$&`)}"`
}

/** Like `writeKey`, for a provider that takes the header's value literally. */
export function writeUnquotedKey(key: string): string {
  return VISIBLE.test(key) ? key : createHash('sha256').update(key).digest('hex')
}
