/**
 * The heads of requests and answers: the same lines that HTTP has, with a letter for each common name.
 *
 * Invariants:
 *   H1. What is decoded is what was encoded; a head has one decoding.
 *   H2. A text that could be read as two lines is refused by whoever would send it.
 */
import type { WireResponse } from '../../world/index.ts'
import { refuse } from './frame.ts'

/** A request without its body. */
export interface RequestHead {
  readonly method: string
  readonly path: string
  readonly headers: Headers
}

/** An answer without its body. */
export type AnswerHead = Omit<WireResponse, 'body'>

type Headers = WireResponse['headers']

/** Names that have a letter: the first is `A`. Letters are never given twice; new names go last. */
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

/** The first of the headers that are new in each call, as a head has it: they stand behind all others. */
const NEW_FROM = `\n${String.fromCodePoint(LETTER_A + NAMES.indexOf('traceparent'))}`

/** Headers that never say the same twice. */
const ALWAYS_NEW: ReadonlySet<string> = new Set([
  'holdfast-call-id',
  'traceparent',
  'idempotency-key',
])

/** How a header that has a letter was written last. */
interface Line {
  readonly start: string
  value: string
  text: string
  /** False where the next value is another one, so that to keep this would be in vain. */
  readonly isKept: boolean
}

/** Most headers of a session say the same in each call, and are neither checked nor written again. */
const lines: ReadonlyMap<string, Line> = new Map(
  NAMES.map((name, index) => {
    const start = `\n${String.fromCodePoint(LETTER_A + index)}`
    return [name, { start, value: '', text: start, isKept: !ALWAYS_NEW.has(name) }]
  }),
)

/** More headers than any program sends; each costs whoever reads them. */
const HEADERS_MAX = 100

/** The head of a request, or `undefined` if it cannot be sent. */
export function encodeRequestHead({ method, path, headers }: RequestHead): string | undefined {
  if (!isLine(method) || !isLine(path)) return undefined
  return withHeaders(`${method}\n${path}`, headers)
}

/** The head of an answer, or `undefined` if it cannot be sent. */
export function encodeAnswerHead({ status, headers }: AnswerHead): string | undefined {
  return withHeaders(String(status), headers)
}

/** How a head began that was read before: all calls of an operation say the same as far as their ids. */
interface Beginning {
  readonly text: string
  readonly head: RequestHead
}

let beginning: Beginning | undefined

/** Reads the head of a request. @throws SessionFault */
export function decodeRequestHead(text: string): RequestHead {
  const newFrom = text.indexOf(NEW_FROM)
  if (newFrom === -1) return readRequestHead(text)
  if (beginning?.text.length !== newFrom || !text.startsWith(beginning.text)) {
    const known = text.slice(0, newFrom)
    beginning = { text: known, head: readRequestHead(known) }
  }
  const { method, path, headers } = beginning.head
  refuseControls(text, newFrom)
  return { method, path, headers: decodeHeaders(text, newFrom, { ...headers }) }
}

function readRequestHead(text: string): RequestHead {
  refuseControls(text)
  const methodEnd = text.indexOf('\n')
  const pathEnd = lineEnd(text, methodEnd + 1)
  const method = text.slice(0, Math.max(0, methodEnd))
  const path = text.slice(methodEnd + 1, pathEnd)
  if (!/^[A-Z]{1,20}$/.test(method)) refuse('a request has no method')
  if (!path.startsWith('/')) refuse("a request's path does not begin with /")
  return { method, path, headers: decodeHeaders(text, pathEnd) }
}

/** The head of an answer that was read last: nearly all say the same, letter by letter. */
let last: { readonly text: string; readonly head: AnswerHead } | undefined

/** Reads the head of an answer. @throws SessionFault */
export function decodeAnswerHead(text: string): AnswerHead {
  if (text !== last?.text) last = { text, head: readAnswerHead(text) }
  return last.head
}

function readAnswerHead(text: string): AnswerHead {
  refuseControls(text)
  const end = lineEnd(text, 0)
  const status = text.slice(0, end)
  if (!/^[2-5]\d\d$/.test(status)) refuse(`an answer's status is '${status.slice(0, 20)}'`)
  return { status: Number(status), headers: Object.freeze(decodeHeaders(text, end)) }
}

/** The first line, and one for each header; `undefined` if a value is more than a line, or a name is none. */
function withHeaders(first: string, headers: Headers): string | undefined {
  let text = first
  for (const name in headers) {
    const value = headers[name] ?? ''
    const line = lines.get(name)
    if (line?.value === value) {
      text += line.text
      continue
    }
    if (!isLine(value) || (line === undefined && !NAME.test(name))) return undefined
    const written = line === undefined ? `\n:${name}:${value}` : line.start + value
    if (line?.isKept === true) {
      line.value = value
      line.text = written
    }
    text += written
  }
  return text
}

const NAME = /^[a-z0-9!#$%&'*+.^_`|~-]{1,64}$/

/** True if it holds no control character, and nothing that is more than one byte. */
function isLine(text: string): boolean {
  // Letter by letter: every call passes here, and a regular expression costs several times as much to begin.
  for (let at = 0; at < text.length; at += 1) if (!isSendable(text.charCodeAt(at))) return false
  return true
}

function refuseControls(head: string, from = 0): void {
  for (let at = from; at < head.length; at += 1) {
    const code = head.charCodeAt(at)
    if (code !== LINE_END && !isSendable(code)) refuse('a head holds control characters')
  }
}

function isSendable(code: number): boolean {
  return (code >= SPACE && code <= BYTE_MAX && code !== DELETE) || code === TAB
}

const [TAB, LINE_END, SPACE, DELETE, BYTE_MAX] = [0x09, 0x0a, 0x20, 0x7f, 0xff]

function lineEnd(text: string, from: number): number {
  const end = text.indexOf('\n', from)
  return end === -1 ? text.length : end
}

/** The headers behind the line that ends at `from`, added to those before. */
function decodeHeaders(text: string, from: number, headers: Record<string, string> = {}): Headers {
  let count = Object.keys(headers).length
  for (let at = from; at < text.length;) {
    const end = lineEnd(text, at + 1)
    const known = NAMES[text.charCodeAt(at + 1) - LETTER_A]
    const name = known ?? literalName(text, at + 1, end)
    const valueAt = at + 2 + (known === undefined ? name.length + 1 : 0)
    count += 1
    if (count > HEADERS_MAX) refuse(`a head has more than ${HEADERS_MAX} headers`)
    // Nothing is inherited under a name that has a letter, but strangers may send `constructor`.
    const isSecond =
      known === undefined ? Object.hasOwn(headers, name) : headers[name] !== undefined
    if (isSecond) refuse(`the header '${name}' stands twice`)
    headers[name] = text.slice(valueAt, end)
    at = end
  }
  return headers
}

/** The name in `:name:value`. */
function literalName(text: string, at: number, end: number): string {
  const nameEnd = text.indexOf(':', at + 1)
  const name = nameEnd === -1 || nameEnd > end ? '' : text.slice(at + 1, nameEnd)
  if (text[at] !== ':' || !NAME.test(name)) refuse('a header has no name')
  return name
}
