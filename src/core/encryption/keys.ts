/**
 * Reads the encryption keys that an application or an operator has given. No message quotes a key.
 */
import { HoldfastError } from '../base/errors/error.ts'

/**
 * Keys of 32 bytes each, as bytes, in Base64 or in hexadecimal. One text can have several, separated by commas. The
 * first key encrypts, and all decrypt. `none` can stand in place of a key, for processes that do not encrypt.
 */
export type EncryptionKeyList = string | Uint8Array | readonly (string | Uint8Array | undefined)[]

/** The keys, or a function that gets them from a key service. It is called until it has succeeded once. */
export type EncryptionKeys =
  | EncryptionKeyList
  | (() => EncryptionKeyList | Promise<EncryptionKeyList>)

/** The option that encrypts stored values. */
export interface EncryptionOptions {
  /**
   * Encrypts the values that Holdfast stores, such as inputs, results and events. Every process that uses the database
   * needs the keys.
   *
   * @defaultValue `HOLDFAST_ENCRYPTION_KEYS`, or else no encryption
   */
  readonly encryptionKeys?: EncryptionKeys | undefined
}

/** The environment variable that has the keys, unless the option does. */
export const KEYS_VARIABLE = 'HOLDFAST_ENCRYPTION_KEYS'

const KEY_BYTES = 32
const KEYS_MAX = 100

/** Returns the bytes of each key. `origin` names the option or the variable. @throws HF_CONFIG_INVALID (effect none) */
export function parseKeys(given: unknown, origin: string): readonly (Uint8Array | 'none')[] {
  const items: unknown[] = [given].flat().flatMap((each: unknown) => splitText(each))
  if (items.length === 0) throw invalidKeys(`${origin} has no key`)
  if (items.length > KEYS_MAX) throw invalidKeys(`${origin} has more than ${KEYS_MAX} keys`)
  return items.map((item, index) =>
    parseKey(item, items.length === 1 ? origin : `key ${index + 1} of ${origin}`),
  )
}

/** Files of variables keep the quotes around a value, and a secret store may hold the list as JSON. */
function splitText(item: unknown): unknown[] {
  if (typeof item !== 'string') return [item]
  return item.match(/[^\s,;"'[\]]+/g) ?? ['']
}

function parseKey(item: unknown, subject: string): Uint8Array | 'none' {
  if (item === undefined || item === null || item === '') throw invalidKeys(`${subject} is empty`)
  if (typeof item === 'string' && item.toLowerCase() === 'none') return 'none'
  const [bytes, form] = decode(item, subject)
  if (bytes.length === KEY_BYTES) return bytes
  throw invalidKeys(`${subject} has ${bytes.length} bytes${form}, but a key must have ${KEY_BYTES}`)
}

function decode(item: unknown, subject: string): readonly [bytes: Uint8Array, form: string] {
  if (ArrayBuffer.isView(item))
    return [new Uint8Array(item.buffer, item.byteOffset, item.byteLength), '']
  if (typeof item !== 'string') throw invalidKeys(`${subject} is neither text nor bytes`)
  const digits = /^(?:0x)?((?:[\da-f]{2})+)$/i.exec(item)?.[1]
  if (digits !== undefined) return [Buffer.from(digits, 'hex'), ' in hexadecimal']
  if (/^[\w+/-]+={0,2}$/.test(item)) return [Buffer.from(item, 'base64'), ' in Base64']
  throw invalidKeys(`${subject} is neither Base64 nor hexadecimal`)
}

function invalidKeys(detail: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail,
    fix: 'Create a key with `openssl rand -base64 32`. Separate several keys with commas.',
  })
}
