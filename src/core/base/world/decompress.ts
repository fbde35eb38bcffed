/**
 * Decodes the `Content-Encoding` of an HTTP body, with a limit on the decompressed size.
 *
 * It is synchronous because the limit bounds the work, and because zlib's thread pool would make
 * simulations nondeterministic.
 */
import zlib from 'node:zlib'

/** The `Accept-Encoding` value that lists what `decompress` supports. */
export const ACCEPT_ENCODING = 'gzip, deflate, br'

/** A server and a proxy may each compress the body. */
const MAX_ENCODINGS = 2

type Decoder = (body: Uint8Array, options: { maxOutputLength: number }) => Uint8Array

/** Looks the function up on each call, because the simulator replaces it. */
function decoderFor(encoding: string, [firstByte = 0]: Uint8Array): Decoder | undefined {
  if (encoding === 'gzip' || encoding === 'x-gzip') return zlib.gunzipSync
  if (encoding === 'br') return zlib.brotliDecompressSync
  if (encoding !== 'deflate') return undefined
  // Some servers omit the zlib header, which has the compression method 8 in its low four bits.
  return firstByte % 16 === 8 ? zlib.inflateSync : zlib.inflateRawSync
}

/**
 * Returns the decoded body, or the reason why it cannot be decoded into at most `maxBytes` bytes.
 */
export function decompress(
  body: Uint8Array,
  contentEncoding: string | undefined,
  maxBytes: number,
): Uint8Array | string {
  if (contentEncoding === undefined || body.length === 0) return body
  const encodings = contentEncoding
    .split(',')
    .map((name) => name.trim().toLowerCase())
    .filter((name) => name !== '' && name !== 'identity')
  if (encodings.length > MAX_ENCODINGS)
    return `the body has ${encodings.length} content encodings, and the limit is ${MAX_ENCODINGS}`
  let decoded = body
  for (const name of encodings.toReversed()) {
    const decode = decoderFor(name, decoded)
    if (decode === undefined) return `the content encoding is not one of ${ACCEPT_ENCODING}`
    try {
      decoded = decode(decoded, { maxOutputLength: maxBytes })
    } catch (error) {
      return Reflect.get(Object(error), 'code') === 'ERR_BUFFER_TOO_LARGE'
        ? `the decompressed body is over the limit of ${maxBytes} bytes`
        : `the body is not valid ${name} data`
    }
  }
  return decoded
}
