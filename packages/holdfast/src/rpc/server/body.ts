/**
 * Reads the input of a request by combining its body or query string with its path parameters.
 *
 * Invariants:
 *   B1. At most 1 MiB is read, and a body is parsed only if its content type is JSON.
 *   B2. Path parameters override other fields, because they determined how the request was routed.
 */
import { escapeText, HoldfastError } from '../../errors/index.ts'
import type { IncomingRequest } from '../../world/index.ts'
import { checkShape, parseJson } from '../../serialization/index.ts'
import { NO_PARAMS, type Params } from './router.ts'
import { header, isJson } from '../protocol/headers.ts'

/** The maximum size of a request body. Store larger data elsewhere and pass a reference to it. */
export const BODY_BYTES_MAX = 1_048_576

/**
 * Returns the unvalidated input of an operation. The result is a promise only if the body has not
 * fully arrived.
 *
 * @throws HF_BODY_TOO_LARGE, HF_REQUEST_MALFORMED (effect none).
 */
export function readInput(request: IncomingRequest, params: Params): unknown {
  if (request.method === 'GET') return mergeAndCheck(parseQuery(request.path), params)
  const { headers } = request
  const encoding = headers['content-encoding'] ?? 'identity'
  if (encoding !== 'identity')
    throw malformedError(`the content encoding '${excerpt(encoding)}' is not supported`)
  const bytes = request.readBody(BODY_BYTES_MAX)
  const contentType = headers[header.contentType]
  if (bytes instanceof Promise)
    return bytes.then((received) => parseBody(received, contentType, params))
  return parseBody(bytes, contentType, params)
}

function parseBody(bytes: Uint8Array, contentType: string | undefined, params: Params): unknown {
  if (bytes.length > 0 && !isJson(contentType))
    throw malformedError(
      `the content type is '${excerpt(contentType ?? '')}', not application/json`,
    )
  const parsed = bytes.length === 0 ? undefined : parseJson(bytes)
  // `parseJson` has already checked the shape of the body.
  return params === NO_PARAMS ? parsed : mergeAndCheck(parsed, params)
}

function mergeAndCheck(parsed: unknown, params: Params): unknown {
  const input = mergeParams(parsed, params)
  checkShape(input)
  return input
}

/** Parses the query string. Values are strings, and a repeated field becomes an array. */
function parseQuery(path: string): Readonly<Record<string, string | string[]>> {
  const fields = new URLSearchParams(path.includes('?') ? path.slice(path.indexOf('?')) : '')
  return Object.fromEntries(
    [...Map.groupBy(fields, ([name]) => name)].map(([name, all]) => {
      const [first = '', ...more] = all.map(([, text]) => text)
      return [name, more.length === 0 ? first : [first, ...more]]
    }),
  )
}

function mergeParams(parsed: unknown, params: Params): unknown {
  if (
    parsed !== undefined &&
    (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed))
  ) {
    throw malformedError('the route has path parameters, so the body must be a JSON object')
  }
  const decoded = Object.entries(params).map(([name, text]) => [name, decodeSegment(text)])
  return { ...parsed, ...Object.fromEntries(decoded) }
}

function decodeSegment(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch (cause) {
    throw malformedError(`'${excerpt(text)}' in the path is not percent-encoded UTF-8`, cause)
  }
}

function excerpt(text: string): string {
  return escapeText(text.slice(0, 80))
}

function malformedError(detail: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail, cause })
}
