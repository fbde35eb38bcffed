/**
 * Reads the body of a request. `http/route-input.ts` adds the other parts of a declared route.
 *
 * Invariant:
 *   request-body-is-bounded: At most 1 MiB is read, and a body is parsed as JSON only if its content type is JSON.
 */
import { escapeText } from '../../core/base/errors/escape.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { IncomingRequest } from '../../core/base/world/network.ts'
import { andThen } from '../../core/model/serialization/validate.ts'
import { parseJson } from '../../core/model/serialization/json.ts'
import { header, isJson } from '../../core/http/headers.ts'

/** The maximum size of a request body. Store larger data elsewhere and pass a reference to it. */
export const BODY_BYTES_MAX = 1_048_576

/**
 * Returns the unvalidated input of an operation. The result is a promise only if the body has not
 * fully arrived.
 *
 * @throws HF_BODY_TOO_LARGE, HF_REQUEST_MALFORMED (effect none).
 */
export function readInput(request: IncomingRequest): unknown {
  return andThen(readBytes(request), (bytes) =>
    parseJsonBody(bytes, request.headers[header.contentType]),
  )
}

/** Reads the raw body. @throws HF_BODY_TOO_LARGE, HF_REQUEST_MALFORMED (effect none). */
export function readBytes(request: IncomingRequest): Uint8Array | Promise<Uint8Array> {
  assertNotEncoded(request)
  return request.readBody(BODY_BYTES_MAX)
}

/** @throws HF_REQUEST_MALFORMED (effect none) if the body is compressed. */
export function assertNotEncoded(request: IncomingRequest): void {
  const encoding = request.headers['content-encoding'] ?? 'identity'
  if (encoding !== 'identity')
    throw malformedError(`the content encoding '${excerpt(encoding)}' is not supported`)
}

/** Returns `undefined` for an empty body. @throws HF_REQUEST_MALFORMED (effect none). */
export function parseJsonBody(bytes: Uint8Array, contentType: string | undefined): unknown {
  if (bytes.length === 0) return undefined
  if (isJson(contentType)) return parseJson(bytes)
  throw malformedError(`the content type is '${excerpt(contentType ?? '')}', not application/json`)
}

/** Shortens and escapes a client's text for an error message. */
export function excerpt(text: string): string {
  return escapeText(text.slice(0, 80))
}

/** Creates an HF_REQUEST_MALFORMED error. */
export function malformedError(detail: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail, cause })
}
