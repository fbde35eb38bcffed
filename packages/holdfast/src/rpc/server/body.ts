/**
 * What a caller sent, as one value: the body, the fields of the query string, those of the path.
 *
 * Invariants:
 *   B1. At most 1 MiB is read, and nothing is parsed that does not say that it is JSON.
 *   B2. What stands in the path wins: it is what routed the request.
 */
import { escapeText, HoldfastError } from '../../errors/index.ts'
import type { IncomingRequest } from '../../world/index.ts'
import { checkShape, parseJson } from '../../serialization/index.ts'
import { NO_PARAMS, type Params } from './router.ts'
import { header, isJson } from '../protocol/headers.ts'

/** Larger inputs belong into a store, with a reference in the input. */
export const BODY_BYTES_MAX = 1_048_576

/**
 * The input of an operation, before its schema has seen it: now if the body lies at hand, or later.
 *
 * @throws HF_BODY_TOO_LARGE, HF_REQUEST_MALFORMED (effect none).
 */
export function readInput(request: IncomingRequest, params: Params): unknown {
  if (request.method === 'GET') return shaped(queryFields(request.path), params)
  const { headers } = request
  const encoding = headers['content-encoding'] ?? 'identity'
  if (encoding !== 'identity')
    throw malformed(`the content encoding '${short(encoding)}' is not read`)
  const bytes = request.readBody(BODY_BYTES_MAX)
  const contentType = headers[header.contentType]
  if (bytes instanceof Promise) return bytes.then((later) => sentIn(later, contentType, params))
  return sentIn(bytes, contentType, params)
}

function sentIn(bytes: Uint8Array, contentType: string | undefined, params: Params): unknown {
  if (bytes.length > 0 && !isJson(contentType))
    throw malformed(`the content type is '${short(contentType ?? '')}', not application/json`)
  const sent = bytes.length === 0 ? undefined : parseJson(bytes)
  // What was read as JSON was checked there.
  return params === NO_PARAMS ? sent : shaped(sent, params)
}

function shaped(sent: unknown, params: Params): unknown {
  const input = merged(sent, params)
  checkShape(input)
  return input
}

/** The query string as strings; a field that is repeated is a list of them. */
function queryFields(path: string): Readonly<Record<string, string | string[]>> {
  const fields = new URLSearchParams(path.includes('?') ? path.slice(path.indexOf('?')) : '')
  return Object.fromEntries(
    [...Map.groupBy(fields, ([name]) => name)].map(([name, all]) => {
      const [first = '', ...more] = all.map(([, text]) => text)
      return [name, more.length === 0 ? first : [first, ...more]]
    }),
  )
}

function merged(sent: unknown, params: Params): unknown {
  if (sent !== undefined && (typeof sent !== 'object' || sent === null || Array.isArray(sent))) {
    throw malformed('the path has fields of the input, so the body must be a JSON object')
  }
  const decoded = Object.entries(params).map(([name, text]) => [name, decodedSegment(text)])
  return { ...sent, ...Object.fromEntries(decoded) }
}

function decodedSegment(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch (cause) {
    throw malformed(`'${short(text)}' in the path is not percent-encoded UTF-8`, cause)
  }
}

function short(text: string): string {
  return escapeText(text.slice(0, 80))
}

function malformed(detail: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail, cause })
}
