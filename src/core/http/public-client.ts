/**
 * The `holdfast-client` header, which tells an internal service that a call is made for a public
 * client.
 *
 * The value is the client's ID, followed by `;short` if the client's own deadline limits the call:
 * `9f3a01bc;short`.
 */
import type { PublicClient } from '../telemetry/context.ts'
import { hash32 } from './hash.ts'

/** Returns the client's id. It is a hash, so that it has a fixed size and is safe in a header. */
export function publicClientId(key: string): string {
  return hash32(key).toString(16)
}

/** Formats the header. */
export function writePublicClient({ id, hasShortDeadline }: PublicClient): string {
  return hasShortDeadline ? `${id};short` : id
}

/** Parses the header. Returns `undefined` if it is absent or malformed. */
export function readPublicClient(text: string | undefined): PublicClient | undefined {
  if (text === undefined) return undefined
  const [, id, short] = /^([\da-f]{1,8})(;short)?$/.exec(text) ?? []
  return id === undefined ? undefined : { id, hasShortDeadline: short !== undefined }
}
