/**
 * Caches the results of `scrypt`, `pbkdf2` and `argon2`. They are slow on purpose, and the runs of one seed
 * hash the same passwords with the same salts.
 */
import { serialize } from 'node:v8'
import { types } from 'node:util'

const KEYS_MAX = 256

const keys = new Map<string, Buffer>()

/** Wraps a function that passes a derived key to its last argument. */
export function withKeyCache(
  name: string,
  derive: (...args: readonly unknown[]) => unknown,
): typeof derive {
  return (...args) => {
    const [inputs, callback] = [args.slice(0, -1), args.at(-1)]
    if (typeof callback !== 'function' || inputs.some(types.isKeyObject)) return derive(...args)
    const id = serialize([name, inputs]).toString('base64')
    const known = keys.get(id)
    if (known !== undefined) return queueMicrotask(() => callback(null, Buffer.from(known)))
    return derive(...inputs, (error: unknown, key: Buffer | undefined) => {
      if (keys.size >= KEYS_MAX) keys.clear()
      if (key !== undefined) keys.set(id, Buffer.from(key))
      callback(error, key)
    })
  }
}
