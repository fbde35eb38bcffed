/**
 * Compresses a text into one that needs no quoting in a shell.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'

const BYTES_MAX = 16 * 1024 * 1024

/** Returns DEFLATE data in base64url. */
export function compress(text: string): string {
  return deflateRawSync(text).toString('base64url')
}

/** Reverses `compress`. @throws if the data is damaged, or expands to more than 16 MiB. */
export function decompress(data: string): string {
  return inflateRawSync(Buffer.from(data, 'base64url'), { maxOutputLength: BYTES_MAX }).toString()
}
