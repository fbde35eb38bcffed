/**
 * The randomized schemes of public-key cryptography, with their random input as a parameter. OpenSSL draws that input
 * from its own generator, which cannot be seeded. Only simulations use this code, so it need not run in constant time.
 *
 * Sources: FIPS 186-5, section 6.4.1 (ECDSA), and RFC 8017, sections 7.1.1 (OAEP), 7.2.1 (PKCS #1 v1.5) and 9.1.1 (PSS).
 */
import {
  constants,
  createECDH,
  createHash,
  type KeyObject,
  privateEncrypt,
  publicEncrypt,
} from 'node:crypto'

/** Returns that many random bytes. */
export type Draw = (size: number) => Buffer

/** The order of each supported curve, by its name in OpenSSL. */
export const CURVE_ORDERS: Readonly<Record<string, string>> = {
  prime256v1: 'ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551',
  secp256k1: 'fffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141',
  secp384r1: `${'f'.repeat(48)}c7634d81f4372ddf581a0db248b0a77aecec196accc52973`,
  secp521r1: `01${'f'.repeat(65)}a51868783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409`,
}

/** A named import would be the patched function during a simulation. */
const encryptRaw = publicEncrypt

/** Returns the two numbers of an ECDSA signature, each with the size of the curve. */
export function signEcdsa(key: KeyObject, digest: Buffer, draw: Draw): readonly Buffer[] {
  const curve = key.asymmetricKeyDetails?.namedCurve ?? ''
  const orderBytes = Buffer.from(CURVE_ORDERS[curve] ?? '', 'hex')
  const [order, size] = [toNumber(orderBytes), orderBytes.length]
  const secret = toNumber(Buffer.from(key.export({ format: 'jwk' }).d ?? '', 'base64url'))
  const excessBits = Math.max(0, digest.length * 8 - order.toString(2).length)
  const nonce = (toNumber(draw(size + 8)) % (order - 1n)) + 1n
  // The public key of the nonce is the point that the algorithm needs.
  const point = createECDH(curve)
  point.setPrivateKey(toBytes(nonce, size))
  const r = toNumber(point.getPublicKey().subarray(1, 1 + size)) % order
  const s = (invert(nonce, order) * ((toNumber(digest) >> BigInt(excessBits)) + r * secret)) % order
  return [toBytes(r, size), toBytes(s, size)]
}

/** Encodes unsigned numbers as a DER sequence of at most 255 bytes. */
export function encodeDer(numbers: readonly Buffer[]): Buffer {
  const body = Buffer.concat(
    numbers.flatMap((bytes) => {
      const number = toNumber(bytes)
      // The first bit is the sign.
      const content = toBytes(number, Math.floor(number.toString(2).length / 8) + 1)
      return [Buffer.of(0x02, content.length), content]
    }),
  )
  const length = body.length < 0x80 ? [body.length] : [0x81, body.length]
  return Buffer.concat([Buffer.of(0x30, ...length), body])
}

/** Signs with RSA-PSS. `saltLength` is a number of bytes, or one of the constants of Node.js. */
export function signPss(
  key: KeyObject,
  {
    hash,
    digest,
    saltLength,
  }: { readonly hash: string; readonly digest: Buffer; readonly saltLength: number },
  draw: Draw,
): Buffer {
  const bits = (key.asymmetricKeyDetails?.modulusLength ?? 0) - 1
  const blockSize = Math.ceil(bits / 8) - digest.length - 1
  const defaultLength =
    saltLength === constants.RSA_PSS_SALTLEN_DIGEST ? digest.length : blockSize - 1
  const salt = draw(saltLength < 0 ? defaultLength : saltLength)
  const seed = hashOf(hash, Buffer.alloc(8), digest, salt)
  const block = mask(padStart([Buffer.of(1), salt], blockSize), hash, seed)
  block[0] = (block[0] ?? 0) & (0xff >> (-bits & 7))
  const padded = padStart([block, seed, Buffer.of(0xbc)], sizeOf(key))
  return privateEncrypt({ key, padding: constants.RSA_NO_PADDING }, padded)
}

/** Encrypts with RSA-OAEP. */
export function encryptOaep(
  key: KeyObject,
  {
    hash,
    maskHash,
    label,
  }: { readonly hash: string; readonly maskHash: string; readonly label: Buffer },
  message: Buffer,
  draw: Draw,
): Buffer {
  const labelHash = hashOf(hash, label)
  const seed = draw(labelHash.length)
  const rest = padStart([Buffer.of(1), message], sizeOf(key) - 2 * labelHash.length - 1)
  const block = mask(Buffer.concat([labelHash, rest]), maskHash, seed)
  const padded = Buffer.concat([Buffer.of(0), mask(seed, maskHash, block), block])
  return encryptRaw({ key, padding: constants.RSA_NO_PADDING }, padded)
}

/** Encrypts with the padding of PKCS #1 v1.5, whose random bytes must not be 0. */
export function encryptPkcs1(key: KeyObject, message: Buffer, draw: Draw): Buffer {
  const filler = draw(sizeOf(key) - message.length - 3).map((byte) => byte || 1)
  const padded = Buffer.concat([Buffer.of(0, 2), filler, Buffer.of(0), message])
  return encryptRaw({ key, padding: constants.RSA_NO_PADDING }, padded)
}

/** Returns the hash of the concatenated parts. */
export function hashOf(hash: string, ...parts: readonly Buffer[]): Buffer {
  return createHash(hash).update(Buffer.concat(parts)).digest()
}

/** Combines the data with the output of the mask generation function MGF1. */
function mask(data: Buffer, hash: string, seed: Buffer): Buffer {
  let stream = Buffer.alloc(0)
  for (let counter = 0n; stream.length < data.length; counter++)
    stream = Buffer.concat([stream, hashOf(hash, seed, toBytes(counter, 4))])
  return Buffer.from(data.map((byte, index) => byte ^ (stream[index] ?? 0)))
}

/** By Fermat's little theorem, the inverse is the power `prime - 2`. */
function invert(number: bigint, prime: bigint): bigint {
  let result = 1n
  for (const bit of (prime - 2n).toString(2))
    result = (result * result * (bit === '1' ? number : 1n)) % prime
  return result
}

function sizeOf(key: KeyObject): number {
  return Math.ceil((key.asymmetricKeyDetails?.modulusLength ?? 0) / 8)
}

function padStart(parts: readonly Buffer[], size: number): Buffer {
  const bytes = Buffer.concat(parts)
  return Buffer.concat([Buffer.alloc(size - bytes.length), bytes])
}

function toNumber(bytes: Buffer): bigint {
  return BigInt(`0x${bytes.toString('hex')}`)
}

function toBytes(number: bigint, size: number): Buffer {
  return Buffer.from(number.toString(16).padStart(size * 2, '0'), 'hex')
}
