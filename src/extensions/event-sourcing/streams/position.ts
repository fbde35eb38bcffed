/**
 * How a message names its event's place in a stream. Its ordering key identifies the stream. Its
 * position is the version, followed by a colon and the percent-encoded tenant if there is one.
 */
import { qualifyId } from '../../../core/runtime/tenant-id.ts'

/**
 * Returns the ordering key of a stream's events, such as `a1` or `@acme/a1`. It includes the tenant,
 * because a failing event would otherwise block every tenant's stream with the same ID.
 */
export function orderingKeyOf(tenant: string, streamId: string): string {
  return tenant === '' ? streamId : qualifyId(tenant, streamId)
}

/** The inverse of `orderingKeyOf`. */
export function streamIdOf(tenant: string, orderingKey: string): string {
  return orderingKey.slice(orderingKeyOf(tenant, '').length)
}

/** Returns the text, such as `7` or `7:acme`. */
export function formatPosition(tenant: string, version: number): string {
  return tenant === '' ? String(version) : `${version}:${encodeURIComponent(tenant)}`
}

/** Parses the text, or returns `undefined` if it is invalid. */
export function parsePosition(
  text: string,
): { readonly tenant: string; readonly version: number } | undefined {
  const [, version, tenant = ''] = /^([1-9]\d{0,9})(?::(.+))?$/.exec(text) ?? []
  try {
    if (version === undefined) return undefined
    return { tenant: decodeURIComponent(tenant), version: Number(version) }
  } catch {
    return undefined
  }
}
