/**
 * The text with which a message names its event's place in a stream: the version, followed by a
 * colon and the percent-encoded tenant if there is one. The ordering key is the stream's ID.
 */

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
