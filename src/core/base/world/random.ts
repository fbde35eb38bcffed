/**
 * Random integers, UUIDs and hexadecimal strings, generated from a `Random` source.
 */
import type { Random } from './world.ts'

/** Returns a random integer in [0, below), with negligible bias. */
export function randomInteger(random: Random, below: number): number {
  return Math.floor(random.float() * below)
}

/**
 * Creates a time-ordered UUID.
 *
 * @see RFC 9562, section 5.7 (UUID version 7): 48 bits of milliseconds followed by random bits. The
 *   order only improves index locality. Do not use it to determine the order of events.
 */
export function uuid(random: Random, wallMs: number): string {
  const digits = randomHex(random, 16)
  const variant = VARIANTS[Number.parseInt(digits.charAt(16), 16) & 3] ?? '8'
  return `${timestampPrefix(wallMs)}${digits.slice(13, 16)}-${variant}${digits.slice(17, 20)}-${digits.slice(20)}`
}

/** Caches the prefix for the latest millisecond, because many UUIDs are created within one. */
const cachedPrefix = { ms: -1, digits: '' }

function timestampPrefix(wallMs: number): string {
  const ms = Math.max(0, Math.floor(wallMs))
  if (ms === cachedPrefix.ms) return cachedPrefix.digits
  const text = ms.toString(16).padStart(12, '0')
  cachedPrefix.ms = ms
  cachedPrefix.digits = `${text.slice(0, 8)}-${text.slice(8)}-7`
  return cachedPrefix.digits
}

/** The first digit of the fourth group has two fixed bits and two random bits. */
const VARIANTS = ['8', '9', 'a', 'b'] as const

/** Returns `length` random bytes as lowercase hexadecimal. */
export function randomHex(random: Random, length: number): string {
  return random.hex?.(length) ?? random.bytes(length).toHex()
}
