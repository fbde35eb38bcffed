/**
 * Response corruption for the `response-corruption` fault.
 *
 * Checksums catch flipped bits, so real corruption comes from intermediaries: a proxy that sends
 * its own error page, a cache that stored half of the body, or a gateway that treated bytes as
 * text. A client can detect all three. Undetectable corruption, such as a changed number, is not
 * simulated, because every system would fail under it.
 *
 * Invariants:
 *   corrupted-body-is-never-json: A corrupted body is never valid JSON. A response without a body is replaced by a
 *     proxy's error page.
 */
import type { WireResponse } from 'holdfast/internal'

const HTML = '<html><body><h1>502 Bad Gateway</h1></body></html>'

/**
 * The response of a proxy that lost its upstream connection. The upstream may have handled the
 * request.
 */
const BAD_GATEWAY: WireResponse = {
  status: 502,
  headers: { 'content-type': 'text/html' },
  body: new TextEncoder().encode(HTML),
}

/** A byte that cannot start JSON or any other UTF-8 text. */
const INVALID_BYTE = 0xff

/** The first bytes of objects, arrays and strings, which are never valid JSON when cut in half. */
const OPENING_BYTES = new Set(['{', '[', '"'].map((each) => each.charCodeAt(0)))

/** Corrupts a response in one of three ways, selected by `random` in [0, 1). */
export function corruptResponse(
  { status, headers, body }: WireResponse,
  random: number,
): WireResponse {
  const [first] = body
  if (first === undefined || random < 1 / 3) return BAD_GATEWAY
  if (random < 2 / 3 && OPENING_BYTES.has(first)) {
    return { status, headers, body: body.slice(0, body.length / 2) }
  }
  return { status, headers, body: Uint8Array.from([INVALID_BYTE, ...body.slice(1)]) }
}
