/**
 * Hashes passwords with scrypt. That is slow on purpose, so do it outside a transaction.
 */
import { randomBytes, scrypt, timingSafeEqual } from 'node:crypto'

const KEY_BYTES = 32
const COST = { N: 2 ** 15, r: 8, p: 3, maxmem: 64 * 1024 * 1024 }

export async function hashPassword(password: string): Promise<string> {
  const salt = randomBytes(16).toString('hex')
  return `${salt}:${(await deriveKey(password, salt)).toString('hex')}`
}

/** Does the same work for an unknown user, so that the response takes as long. */
export async function verifyPassword(
  stored: string | undefined,
  password: string,
): Promise<boolean> {
  const [salt = '', hex = ''] = (stored ?? '').split(':')
  const [actual, expected] = [await deriveKey(password, salt), Buffer.from(hex, 'hex')]
  return expected.length === KEY_BYTES && timingSafeEqual(actual, expected)
}

function deriveKey(password: string, salt: string): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(password.normalize('NFKC'), salt, KEY_BYTES, COST, (error, key) =>
      error === null ? resolve(key) : reject(error),
    )
  })
}
