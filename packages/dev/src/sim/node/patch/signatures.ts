/**
 * Makes randomized signatures and RSA encryption depend only on the seed.
 *
 * The real function runs first, so its validation, its errors and its duration stay. Its result is then replaced with
 * one from `signature-schemes.ts`. A randomized scheme that is not implemented there is refused.
 */
import nodeCrypto, { constants, KeyObject } from 'node:crypto'
import { types } from 'node:util'
import { type ExecutionContext, runOutsideSimulation } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'
import { type Call, replaceFunction } from './replace.ts'
import { withoutWarnings } from './without-warnings.ts'
import {
  CURVE_ORDERS,
  type Draw,
  encodeDer,
  encryptOaep,
  encryptPkcs1,
  hashOf,
  signEcdsa,
  signPss,
} from './signature-schemes.ts'

/** The options that accompany a key in `node:crypto`. */
interface KeyOptions {
  readonly key?: unknown
  readonly encoding?: BufferEncoding
  readonly padding?: number
  readonly saltLength?: number | undefined
  readonly dsaEncoding?: string
  readonly oaepHash?: string
  readonly mgf1Hash?: string
  readonly oaepLabel?: unknown
}

/** What is to be signed. */
interface Message {
  readonly hash: string
  readonly parts: Buffer[]
}

/** The parameters of Web Crypto that are read here. */
interface WebAlgorithm {
  readonly hash?: string | { readonly name: string }
  readonly saltLength?: number
  readonly label?: unknown
}

/** The input of each object from `createSign`. */
const messages = new WeakMap<object, Message>()

/** Returns the patches, which wrap those of `deterministic-io.ts`. */
export function signaturePatches(): readonly Patch[] {
  return [
    ...replaceFunction(nodeCrypto, 'sign', signAtOnce),
    ...replaceFunction(nodeCrypto, 'createSign', ({ real, args }) => {
      const signer: object = Object(real(...args))
      messages.set(signer, { hash: String(args[0]), parts: [] })
      return signer
    }),
    ...replaceFunction(nodeCrypto.Sign.prototype, 'update', ({ self, real, args }) => {
      const result = real(...args)
      messages.get(Object(self))?.parts.push(toBuffer(args[0], args[1]))
      return result
    }),
    ...replaceFunction(nodeCrypto.Sign.prototype, 'sign', finishSigning),
    ...replaceFunction(nodeCrypto, 'publicEncrypt', ({ actor, real, args: [key, data] }) => {
      const ciphertext = real(key, data)
      const options: KeyOptions = Object(key)
      const message = toBuffer(data, options.encoding)
      return encrypt(actor, toKeyObject(key, 'public'), options, message) ?? ciphertext
    }),
    ...replaceFunction(crypto.subtle, 'sign', signWithWebCrypto),
    ...replaceFunction(crypto.subtle, 'encrypt', encryptWithWebCrypto),
    ...replaceFunction(crypto.subtle, 'wrapKey', wrapWithWebCrypto),
  ]
}

function signAtOnce({ actor, real, args: [hash, data, key, callback] }: Call): unknown {
  const replace = (signature: unknown): unknown => {
    const message = { hash: typeof hash === 'string' ? hash : 'sha256', parts: [toBuffer(data)] }
    return sign(actor, toKeyObject(key, 'private'), Object(key), message) ?? signature
  }
  if (typeof callback !== 'function') return replace(real(hash, data, key, callback))
  return real(hash, data, key, (error: unknown, signature: unknown) =>
    error ? callback(error) : callback(null, replace(signature)),
  )
}

function finishSigning({ actor, self, real, args: [key, encoding] }: Call): unknown {
  const original = real(key, encoding)
  const signature = sign(
    actor,
    toKeyObject(key, 'private'),
    Object(key),
    messages.get(Object(self)),
  )
  const isText = typeof encoding === 'string' && Buffer.isEncoding(encoding)
  return (isText ? signature?.toString(encoding) : signature) ?? original
}

async function signWithWebCrypto({ actor, real, args }: Call): Promise<unknown> {
  const original = await real(...args)
  const key: CryptoKey = Object(args[1])
  if (key.type === 'secret' || /^(?:Ed|RSASSA)/.test(key.algorithm.name)) return original
  const { hash, saltLength }: WebAlgorithm = { ...Object(args[0]), ...key.algorithm }
  const options = {
    padding: constants.RSA_PKCS1_PSS_PADDING,
    saltLength,
    dsaEncoding: 'ieee-p1363',
  }
  const message = { hash: toHashName(hash), parts: [toBuffer(args[2])] }
  return toArrayBuffer(sign(actor, toKeyObject(key, 'private'), options, message)) ?? original
}

async function encryptWithWebCrypto({ actor, real, args }: Call): Promise<unknown> {
  const original = await real(...args)
  const key: CryptoKey = Object(args[1])
  return key.type === 'secret' ? original : encryptWithWebKey(actor, args[0], key, args[2])
}

async function wrapWithWebCrypto({ actor, real, args }: Call): Promise<unknown> {
  const original = await real(...args)
  const [format, wrapped, , algorithm] = args
  const key: CryptoKey = Object(args[2])
  if (key.type === 'secret') return original
  // The real function has accepted the format.
  const exported = await crypto.subtle.exportKey(format as 'jwk', Object(wrapped))
  const data = format === 'jwk' ? JSON.stringify(exported) : exported
  return encryptWithWebKey(actor, algorithm, key, data)
}

function encryptWithWebKey(
  actor: ExecutionContext,
  algorithm: unknown,
  key: CryptoKey,
  data: unknown,
): ArrayBuffer | undefined {
  const { hash, label }: WebAlgorithm = { ...Object(algorithm), ...key.algorithm }
  const options = { oaepHash: toHashName(hash), oaepLabel: label }
  return toArrayBuffer(encrypt(actor, toKeyObject(key, 'public'), options, toBuffer(data)))
}

/** Returns `undefined` if the scheme is deterministic. */
function sign(
  actor: ExecutionContext,
  key: KeyObject,
  options: KeyOptions,
  message: Message | undefined,
): Buffer | undefined {
  const type = key.asymmetricKeyType ?? ''
  const isPss = type === 'rsa' && options.padding === constants.RSA_PKCS1_PSS_PADDING
  if (type.startsWith('ed') || (type === 'rsa' && !isPss)) return undefined
  const isEcdsa = (key.asymmetricKeyDetails?.namedCurve ?? '') in CURVE_ORDERS
  if (message === undefined || !(isPss || isEcdsa)) return refuse(actor, type)
  const digest = hashOf(message.hash, ...message.parts)
  // The same nonce for two messages would reveal the key, and every run of a seed draws the same bytes.
  const draw = createDraw(actor, key.export({ type: 'pkcs8', format: 'der' }), digest)
  if (isPss) {
    const saltLength = options.saltLength ?? constants.RSA_PSS_SALTLEN_MAX_SIGN
    return signPss(key, { hash: message.hash, digest, saltLength }, draw)
  }
  const numbers = signEcdsa(key, digest, draw)
  return options.dsaEncoding === 'ieee-p1363' ? Buffer.concat(numbers) : encodeDer(numbers)
}

/** Returns `undefined` if the padding is not random. */
function encrypt(
  actor: ExecutionContext,
  key: KeyObject,
  options: KeyOptions,
  message: Buffer,
): Buffer | undefined {
  const { padding, oaepHash: hash = 'sha1', mgf1Hash: maskHash = hash } = options
  if (padding === constants.RSA_NO_PADDING) return undefined
  const draw = createDraw(actor, message)
  if (padding === constants.RSA_PKCS1_PADDING) return encryptPkcs1(key, message, draw)
  const label = toBuffer(options.oaepLabel ?? '', options.encoding)
  return encryptOaep(key, { hash, maskHash, label }, message, draw)
}

function refuse(actor: ExecutionContext, type: string): never {
  const error = new Error(
    `A signature with this '${type}' key is not allowed in a simulated process.`,
  )
  actor.onUnsimulatedIo(
    'made a signature that the seed does not determine (use `createSign` or `sign` with a key for RSA, Ed25519 or P-256)',
    error.stack,
  )
  throw error
}

function createDraw(actor: ExecutionContext, ...secrets: readonly Buffer[]): Draw {
  const input = Buffer.concat([actor.world.random.bytes(16), ...secrets])
  return (size) => nodeCrypto.createHash('shake256', { outputLength: size }).update(input).digest()
}

/** The real function has accepted the key, so it is in one of the forms that Node.js knows. */
function toKeyObject(given: unknown, kind: 'public' | 'private'): KeyObject {
  const { key = given }: KeyOptions = Object(given)
  if (types.isKeyObject(key)) return key
  if (types.isCryptoKey(key)) return withoutWarnings(() => KeyObject.from(Object(key)))
  const create = kind === 'public' ? nodeCrypto.createPublicKey : nodeCrypto.createPrivateKey
  return runOutsideSimulation(() => Reflect.apply(create, undefined, [given]))
}

function toHashName(hash: WebAlgorithm['hash']): string {
  return typeof hash === 'object' ? hash.name : String(hash)
}

/** Returns a copy, because the caller may reuse its buffer. */
function toBuffer(data: unknown, encoding?: unknown): Buffer {
  if (ArrayBuffer.isView(data))
    return Buffer.from(new Uint8Array(data.buffer, data.byteOffset, data.byteLength))
  if (types.isAnyArrayBuffer(data)) return Buffer.from(new Uint8Array(data))
  const isEncoding = typeof encoding === 'string' && Buffer.isEncoding(encoding)
  return Buffer.from(String(data), isEncoding ? encoding : 'utf8')
}

function toArrayBuffer(bytes: Buffer | undefined): ArrayBuffer | undefined {
  return bytes && Uint8Array.from(bytes).buffer
}
