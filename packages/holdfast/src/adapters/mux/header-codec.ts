/**
 * Encodes and decodes request and response heads. The format is line-based like HTTP/1.1, with a
 * one-letter code for each common header name.
 *
 * Invariants:
 *   H1. Decoding an encoded head returns the original, and each head has exactly one decoding.
 *   H2. The sender rejects any text that could be parsed as two lines.
 */
import type { WireResponse } from '../../base/world/index.ts'
import { throwProtocolError } from './frame.ts'

/** A request without its body. */
export interface RequestHead {
  readonly method: string
  readonly path: string
  readonly headers: Headers
}

/** A response without its body. */
export type ResponseHead = Omit<WireResponse, 'body'>

type Headers = WireResponse['headers']

/**
 * Header names with a one-letter code, starting at `A`. Codes are never reassigned, so add new
 * names at the end.
 */
const NAMES: readonly string[] = [
  'content-type',
  'holdfast-deadline-ms',
  'holdfast-attempt',
  'holdfast-call-id',
  'holdfast-caller',
  'holdfast-criticality',
  'traceparent',
  'idempotency-key',
  'idempotency-replayed',
  'holdfast-retry',
  'retry-after',
  'allow',
  'cache-control',
  'tracestate',
]

const LETTER_A = 65

/**
 * The encoded start of the first header that differs on every call. Such headers follow all the
 * others.
 */
const PER_CALL_MARKER = `\n${String.fromCodePoint(LETTER_A + NAMES.indexOf('traceparent'))}`

/** Headers whose value differs on every call. */
const PER_CALL_HEADERS: ReadonlySet<string> = new Set([
  'holdfast-call-id',
  'traceparent',
  'idempotency-key',
])

/** The most recent encoding of a header that has a one-letter code. */
interface CachedLine {
  readonly start: string
  value: string
  text: string
  /** False if the value differs on every call, which makes caching pointless. */
  readonly isCacheable: boolean
}

/**
 * Caches encoded lines. Most headers have the same value on every call, so they are validated and
 * encoded only once.
 */
const lineCache: ReadonlyMap<string, CachedLine> = new Map(
  NAMES.map((name, index) => {
    const start = `\n${String.fromCodePoint(LETTER_A + index)}`
    return [name, { start, value: '', text: start, isCacheable: !PER_CALL_HEADERS.has(name) }]
  }),
)

/**
 * The maximum number of headers, which bounds the cost of decoding. It is far more than a normal
 * client sends.
 */
const HEADERS_MAX = 100

/** Encodes a request head, or returns `undefined` if it contains invalid characters. */
export function encodeRequestHead({ method, path, headers }: RequestHead): string | undefined {
  if (!isValidLine(method) || !isValidLine(path)) return undefined
  return encodeHeaders(`${method}\n${path}`, headers)
}

/** Encodes a response head, or returns `undefined` if it contains invalid characters. */
export function encodeResponseHead({ status, headers }: ResponseHead): string | undefined {
  return encodeHeaders(String(status), headers)
}

/**
 * The prefix of the most recently decoded request head. Calls to the same operation are identical
 * up to their IDs.
 */
interface CachedPrefix {
  readonly text: string
  readonly head: RequestHead
}

let cachedPrefix: CachedPrefix | undefined

/** Decodes a request head. @throws ProtocolError */
export function decodeRequestHead(text: string): RequestHead {
  const prefixEnd = text.indexOf(PER_CALL_MARKER)
  if (prefixEnd === -1) return parseRequestHead(text)
  if (cachedPrefix?.text.length !== prefixEnd || !text.startsWith(cachedPrefix.text)) {
    const prefix = text.slice(0, prefixEnd)
    cachedPrefix = { text: prefix, head: parseRequestHead(prefix) }
  }
  const { method, path, headers } = cachedPrefix.head
  assertNoControlCharacters(text, prefixEnd)
  return { method, path, headers: decodeHeaders(text, prefixEnd, { ...headers }) }
}

function parseRequestHead(text: string): RequestHead {
  assertNoControlCharacters(text)
  const methodEnd = text.indexOf('\n')
  const pathEnd = lineEnd(text, methodEnd + 1)
  const method = text.slice(0, Math.max(0, methodEnd))
  const path = text.slice(methodEnd + 1, pathEnd)
  if (!/^[A-Z]{1,20}$/.test(method)) throwProtocolError('request has no valid method')
  if (!path.startsWith('/')) throwProtocolError('request path must start with /')
  return { method, path, headers: decodeHeaders(text, pathEnd) }
}

/** The most recently decoded response head. Nearly all response heads are identical. */
let cachedResponseHead: { readonly text: string; readonly head: ResponseHead } | undefined

/** Decodes a response head. @throws ProtocolError */
export function decodeResponseHead(text: string): ResponseHead {
  if (text !== cachedResponseHead?.text)
    cachedResponseHead = { text, head: parseResponseHead(text) }
  return cachedResponseHead.head
}

function parseResponseHead(text: string): ResponseHead {
  assertNoControlCharacters(text)
  const end = lineEnd(text, 0)
  const status = text.slice(0, end)
  if (!/^[2-5]\d\d$/.test(status))
    throwProtocolError(`invalid response status '${status.slice(0, 20)}'`)
  return { status: Number(status), headers: Object.freeze(decodeHeaders(text, end)) }
}

/** Appends one line per header to `first`. Returns `undefined` if a name or value is invalid. */
function encodeHeaders(first: string, headers: Headers): string | undefined {
  let text = first
  for (const name in headers) {
    const value = headers[name] ?? ''
    const line = lineCache.get(name)
    if (line?.value === value) {
      text += line.text
      continue
    }
    if (!isValidLine(value) || (line === undefined && !NAME.test(name))) return undefined
    const encoded = line === undefined ? `\n:${name}:${value}` : line.start + value
    if (line?.isCacheable === true) {
      line.value = value
      line.text = encoded
    }
    text += encoded
  }
  return text
}

const NAME = /^[a-z0-9!#$%&'*+.^_`|~-]{1,64}$/

/**
 * Returns true if the text has only single-byte characters and no control characters other than
 * tab.
 */
function isValidLine(text: string): boolean {
  // This runs on every call, and the setup cost of a regular expression is several times the cost
  // of this loop.
  for (let at = 0; at < text.length; at += 1)
    if (!isValidCharacter(text.charCodeAt(at))) return false
  return true
}

function assertNoControlCharacters(head: string, from = 0): void {
  for (let at = from; at < head.length; at += 1) {
    const code = head.charCodeAt(at)
    if (code !== LINE_END && !isValidCharacter(code))
      throwProtocolError('head contains control characters')
  }
}

function isValidCharacter(code: number): boolean {
  return (code >= SPACE && code <= BYTE_MAX && code !== DELETE) || code === TAB
}

const [TAB, LINE_END, SPACE, DELETE, BYTE_MAX] = [0x09, 0x0a, 0x20, 0x7f, 0xff]

function lineEnd(text: string, from: number): number {
  const end = text.indexOf('\n', from)
  return end === -1 ? text.length : end
}

/** Decodes the headers after the line that ends at `from` and adds them to `headers`. */
function decodeHeaders(text: string, from: number, headers: Record<string, string> = {}): Headers {
  let count = Object.keys(headers).length
  for (let at = from; at < text.length;) {
    const end = lineEnd(text, at + 1)
    const indexedName = NAMES[text.charCodeAt(at + 1) - LETTER_A]
    const name = indexedName ?? parseLiteralName(text, at + 1, end)
    const valueAt = at + 2 + (indexedName === undefined ? name.length + 1 : 0)
    count += 1
    if (count > HEADERS_MAX) throwProtocolError(`head has more than ${HEADERS_MAX} headers`)
    // An untrusted peer may send a literal name such as `constructor`, which every object inherits,
    // so that case needs `Object.hasOwn`. Names with a one-letter code do not.
    const isDuplicate =
      indexedName === undefined ? Object.hasOwn(headers, name) : headers[name] !== undefined
    if (isDuplicate) throwProtocolError(`duplicate header '${name}'`)
    headers[name] = text.slice(valueAt, end)
    at = end
  }
  return headers
}

/** Parses the name from a `:name:value` line. */
function parseLiteralName(text: string, at: number, end: number): string {
  const nameEnd = text.indexOf(':', at + 1)
  const name = nameEnd === -1 || nameEnd > end ? '' : text.slice(at + 1, nameEnd)
  if (text[at] !== ':' || !NAME.test(name)) throwProtocolError('header has no valid name')
  return name
}
