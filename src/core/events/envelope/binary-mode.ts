/**
 * Encodes and decodes CloudEvents in binary content mode, where the attributes are headers and the
 * data is the body.
 *
 * Holdfast defaults to structured mode, in which an event is a single value that can be stored and
 * batched. Some consumers prefer binary mode because they can parse the body directly. A subscriber
 * selects it with `contentMode: 'binary'`.
 *
 * @see CloudEvents 1.0.2, HTTP protocol binding, sections 3.1.1 and 3.1.3.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { isJson } from '../../http/headers.ts'
import { parseJson } from '../../model/serialization/json.ts'

type Headers = Readonly<Record<string, string>>

/**
 * A CloudEvent in structured mode. Every property except `datacontenttype` and `data` maps to a
 * `ce-` header.
 */
export interface CloudEvent {
  readonly [attribute: string]: unknown
  readonly datacontenttype: string
  readonly data: unknown
}

/** Converts an event to the headers and body of a binary-mode request. */
export function toBinaryMode({ datacontenttype, data, ...attributes }: CloudEvent): {
  readonly headers: Headers
  readonly body: Uint8Array
} {
  const attributeHeaders = Object.entries(attributes).map(([name, value]) => [
    `ce-${name}`,
    encodeHeaderValue(value),
  ])
  return {
    headers: { ...Object.fromEntries(attributeHeaders), 'content-type': datacontenttype },
    body: new TextEncoder().encode(JSON.stringify(data)),
  }
}

/**
 * Section 3.1.3.2 requires percent-encoding of spaces, double quotes, percent signs and anything
 * but visible ASCII.
 */
const NEEDS_ENCODING = /[^!#$&-~]+/g

function encodeHeaderValue(value: unknown): string {
  return String(value).replaceAll(NEEDS_ENCODING, encodeURIComponent)
}

/** Returns true if the headers contain CloudEvents attributes. */
export function isBinaryMode(headers: Headers): boolean {
  return headers['ce-specversion'] !== undefined
}

/**
 * Converts a binary-mode request to a structured event.
 *
 * @throws HF_REQUEST_MALFORMED (effect none) if the data is not JSON or a header is incorrectly
 *   encoded.
 */
export function fromBinaryMode(
  headers: Headers,
  body: Uint8Array,
): Readonly<Record<string, unknown>> {
  const type = headers['content-type']
  if (type !== undefined && !isJson(type)) {
    throw createMalformedError(`its data is ${type.slice(0, 80)}, not application/json`)
  }
  const attributes = Object.entries(headers)
    .filter(([name]) => name.startsWith('ce-'))
    .map(([name, value]) => [name.slice(3), decodeHeaderValue(name, value)] as const)
  return {
    traceparent: headers['traceparent'],
    ...Object.fromEntries(attributes),
    data: body.length === 0 ? null : parseJson(body),
  }
}

/** Decodes a percent-encoded header value. The payload version is returned as a number. */
function decodeHeaderValue(name: string, value: string): string | number {
  if (name === 'ce-holdfastversion' && /^[0-9]{1,4}$/.test(value)) return Number(value)
  try {
    return decodeURIComponent(value)
  } catch {
    throw createMalformedError(`the header ${name} is not percent-encoded UTF-8`)
  }
}

function createMalformedError(reason: string): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: `invalid CloudEvent: ${reason}`,
  })
}
