/**
 * The keys of one worker, client or console, and the only code that uses them.
 *
 * The cipher is AES-256-SIV (RFC 5297). It has no nonce, so a key does not wear out as with the random nonces of GCM,
 * and the simulator stays deterministic. The same value in the same place has the same ciphertext, on which the
 * statements rely that compare a checkpoint or recognize a repeated save. In two places, nothing shows that they match.
 *
 * Invariants:
 *   ciphertexts-belong-to-one-place: The place of a value is its associated data, so it decrypts nowhere else.
 *   values-cannot-imitate-ciphertexts: A ciphertext is JSON with a space after its bracket and before a comma. Neither
 *     `JSON.stringify` nor `jsonb` writes those, so no stored value is taken for one.
 *   key-service-is-asked-once: The application's function is called until it has succeeded once. Everything after that
 *     is synchronous.
 *
 * Rejected alternative: a wrapped data key in each value. Every read could then have to wait for the key service, in
 * the middle of a transaction or a replay.
 */
import {
  type CipherGCMTypes,
  createCipheriv,
  createDecipheriv,
  createHmac,
  createSecretKey,
  hkdfSync,
  type KeyObject,
} from 'node:crypto'
import { withTimeout } from '../base/async/with-timeout.ts'
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Timers } from '../base/world/world.ts'
import { CIPHERTEXT_PREFIX } from './ciphertext.ts'
import { type EncryptionOptions, KEYS_VARIABLE, parseKeys } from './keys.ts'

/** The types of Node.js do not know this cipher yet. It has the methods of GCM. */
const CIPHER = 'aes-256-siv' as CipherGCMTypes
const NO_NONCE = Buffer.alloc(0)
const TAG_BYTES = 16
const LOAD_MS_MAX = 30_000

/** A ciphertext continues with the version of its format, the ID of its key, and its tag and data in Base64. */
const START = `${CIPHERTEXT_PREFIX}1,"`
const ID_CHARS = 8
const DATA_AT = START.length + ID_CHARS + '","'.length

/** What is derived from one of the given keys. */
interface Key {
  readonly id: string
  readonly cipher: KeyObject
  readonly hash: KeyObject
}

/** Where the keys come from. */
export interface KeySource extends EncryptionOptions {
  readonly environment?: Readonly<Record<string, string | undefined>> | undefined
}

/** Returns a keyring if the option or the variable is set. @throws HF_CONFIG_INVALID (effect none) */
export function findKeyring({ encryptionKeys, environment = {} }: KeySource): Keyring | undefined {
  if (encryptionKeys === undefined && !environment[KEYS_VARIABLE]) return undefined
  const keyring = new Keyring({ encryptionKeys, environment })
  if (typeof encryptionKeys !== 'function') keyring.assertValid()
  return keyring
}

/** A list of keys, which may be empty. It reads the variable when it is first used. */
export class Keyring {
  readonly #source: KeySource
  /** `undefined` stands for `none`. */
  #loaded: readonly (Key | undefined)[] | undefined
  #loading: Promise<void> | undefined

  /** @throws HF_CONFIG_INVALID (effect none) */
  constructor(source: KeySource) {
    this.#source = source
    const given = source.encryptionKeys
    if (given !== undefined && typeof given !== 'function')
      this.#loaded = deriveAll(given, '`encryptionKeys`')
  }

  /** Calls the application's function, unless the keys are known. @throws HF_CONFIG_INVALID, HF_KEY_MISSING */
  load(timers: Timers): Promise<void> | undefined {
    const given = this.#source.encryptionKeys
    if (this.#loaded !== undefined || typeof given !== 'function') return undefined
    const ask = async (): Promise<void> => {
      const answer = Promise.try(given).catch((cause: unknown) => {
        throw loadError('has thrown', cause)
      })
      const keys = await withTimeout(timers, LOAD_MS_MAX, answer, () =>
        loadError(`has not returned within ${LOAD_MS_MAX} ms`),
      )
      this.#loaded = deriveAll(keys, 'the result of `encryptionKeys`')
    }
    return (this.#loading ??= ask().finally(() => (this.#loading = undefined)))
  }

  /** @throws HF_CONFIG_INVALID (effect none) if the variable is invalid. */
  assertValid(): void {
    assert(this.#keys.length > 0, 'a list has a key or `none`')
  }

  get #keys(): readonly (Key | undefined)[] {
    if (this.#loaded !== undefined) return this.#loaded
    const { encryptionKeys, environment = {} } = this.#source
    assert(encryptionKeys === undefined, 'the keys are loaded before they are used')
    const text = environment[KEYS_VARIABLE]
    return (this.#loaded = text ? deriveAll(text, KEYS_VARIABLE) : [undefined])
  }

  /** True if new values are encrypted. */
  get isEncrypting(): boolean {
    return this.#keys[0] !== undefined
  }

  /** True unless the list has `none`, which says that some process may still store values as they are. */
  get isRequired(): boolean {
    return !this.#keys.includes(undefined)
  }

  /** Returns the ciphertext, or the text itself unless `isEncrypting`. The text must be well-formed UTF-16. */
  encrypt(text: string, place: string): string {
    const [key] = this.#keys
    if (key === undefined) return text
    const cipher = createCipheriv(CIPHER, key.cipher, NO_NONCE)
    cipher.setAAD(Buffer.from(place))
    const data = cipher.update(text)
    cipher.final()
    return `${START}${key.id}","${Buffer.concat([cipher.getAuthTag(), data]).toString('base64')}"]`
  }

  /** Returns the text of a ciphertext from one of these places. @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED */
  decrypt(ciphertext: string, places: readonly string[], what: string): string {
    const id = ciphertext.slice(START.length, START.length + ID_CHARS)
    const isKnownFormat = ciphertext.startsWith(START) && /^[\da-f]+$/.test(id)
    const key = this.#keys.find((each) => each?.id === id)
    if (isKnownFormat && key === undefined) throw this.#missing(id, what)
    const bytes = Buffer.from(ciphertext.slice(DATA_AT, -'"]'.length), 'base64')
    for (const place of places) {
      const text = isKnownFormat && key !== undefined ? open(key, bytes, place) : undefined
      if (text !== undefined) return text
    }
    throw new HoldfastError('HF_DECRYPTION_FAILED', {
      detail: `${what} has been changed in the database, or belongs to other work`,
    })
  }

  /** Returns a keyed hash for each entry of the list, and `undefined` for `none`. The first is the one to store. */
  hashes(data: string | Uint8Array): readonly (Buffer | undefined)[] {
    return this.#keys.map((key) => key && createHmac('sha256', key.hash).update(data).digest())
  }

  #missing(id: string, what: string): HoldfastError {
    const ids = this.#keys.flatMap((key) => key?.id ?? [])
    const own = ids.length === 0 ? 'no key' : `only ${ids.join(', ')}`
    return new HoldfastError('HF_KEY_MISSING', {
      detail: `${what} is encrypted with the key ${id}, but this process has ${own}`,
    })
  }

  /** A keyring is part of objects that are sent as JSON, such as leases. */
  toJSON(): undefined {
    return undefined
  }
}

function loadError(problem: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_KEY_MISSING', {
    detail: `the function \`encryptionKeys\` ${problem}`,
    fix: 'Check that the key service is available to this process.',
    cause,
  })
}

function open(key: Key, bytes: Buffer, place: string): string | undefined {
  try {
    const decipher = createDecipheriv(CIPHER, key.cipher, NO_NONCE)
    decipher.setAuthTag(bytes.subarray(0, TAG_BYTES))
    decipher.setAAD(Buffer.from(place))
    const data = decipher.update(bytes.subarray(TAG_BYTES))
    decipher.final()
    return data.toString()
  } catch {
    return undefined
  }
}

function deriveAll(given: unknown, origin: string): readonly (Key | undefined)[] {
  return parseKeys(given, origin).map((secret) => {
    if (secret === 'none') return undefined
    const derive = (purpose: string, length: number): Buffer =>
      Buffer.from(hkdfSync('sha256', secret, '', `holdfast ${purpose}`, length))
    return {
      id: derive('id', ID_CHARS / 2).toString('hex'),
      cipher: createSecretKey(derive(CIPHER, 64)),
      hash: createSecretKey(derive('hmac', 32)),
    }
  })
}
