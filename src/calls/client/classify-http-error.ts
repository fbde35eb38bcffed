/**
 * Classifies the error of a third-party HTTP client by the status and headers of its response.
 *
 * Most clients attach the response to the error, each under a different property. If no status is
 * found, the request may have been executed.
 *
 * The classification is valid only for a function that sends exactly one request, because the
 * failure of one request says nothing about the others. It is therefore opt-in.
 */
import { classifyResponse } from '../../core/http/retry-hints.ts'
import type { ErrorClassification } from '../../core/http/status.ts'

/** The Node.js and undici error codes for a connection that was never established. */
const CONNECT_ERROR_CODES: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'UND_ERR_CONNECT_TIMEOUT',
])

/**
 * Classifies the error of a function that sends one HTTP request and has no other effects. It reads
 * `status`, `statusCode` or `response.status` and the response headers, and recognizes a failure to
 * connect.
 *
 * This is not the default, because in a function that sends two requests, the first may have had an
 * effect even though the second was rejected.
 *
 * @example
 * const stripe = wrap(providerEdge, { charge: createCharge }, { classifyError: classifyHttpError })
 */
export function classifyHttpError(error: unknown): ErrorClassification {
  const status = [
    readPath(error, 'status'),
    readPath(error, 'statusCode'),
    readPath(error, 'response', 'status'),
  ]
  const found = status.find((each) => typeof each === 'number')
  if (found !== undefined) {
    const headers = readPath(error, 'headers') ?? readPath(error, 'response', 'headers')
    return classifyResponse(found, normalizeHeaders(headers))
  }
  return { kind: isConnectError(error) ? 'not-sent' : 'unknown' }
}

function isConnectError(error: unknown): boolean {
  const read = (name: string): unknown => readPath(error, name) ?? readPath(error, 'cause', name)
  // An established connection also fails with EHOSTUNREACH or ENETUNREACH if its route is lost.
  const wasConnected = read('syscall') === 'read' || read('syscall') === 'write'
  return CONNECT_ERROR_CODES.has(read('code')) && !wasConnected
}

/** Returns the value at a path of nested properties, or `undefined` if there is none. */
export function readPath(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce<unknown>(
    (inner, name) =>
      typeof inner === 'object' && inner !== null ? Reflect.get(inner, name) : undefined,
    value,
  )
}

/**
 * Returns the headers that have string values, from an object or from an iterable of pairs such as
 * `Headers`.
 */
function normalizeHeaders(found: unknown): Readonly<Record<string, string>> {
  if (typeof found !== 'object' || found === null) return {}
  const pairs: readonly unknown[] = isIterable(found) ? [...found] : Object.entries(found)
  return Object.fromEntries(
    pairs.filter(isStringPair).map(([name, text]) => [name.toLowerCase(), text]),
  )
}

function isIterable(found: object): found is Iterable<unknown> {
  return Symbol.iterator in found
}

function isStringPair(pair: unknown): pair is readonly [string, string] {
  return Array.isArray(pair) && typeof pair[0] === 'string' && typeof pair[1] === 'string'
}
