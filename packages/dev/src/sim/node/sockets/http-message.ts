/**
 * Converts between HTTP/1.1 bytes and the whole messages that the simulated network carries.
 *
 * Node's own parser is available only as part of a server or a client, which would add timers and
 * a second set of streams to every request.
 */

/** The maximum size of a message, in bytes. */
export const MESSAGE_BYTES_MAX: number = 64 * 1024 * 1024

/** The start line and the headers of a message. */
export interface MessageHead {
  /** The words of the start line, such as `['GET', '/', 'HTTP/1.1']`. */
  readonly startLine: readonly string[]
  /** By lowercase name. Repeated headers are joined. */
  readonly headers: Readonly<Record<string, string>>
  /** The values of the `Set-Cookie` headers, which cannot be joined. */
  readonly cookies: readonly string[]
}

/** Receives the messages of one direction of a connection. */
export interface MessageListener {
  /** Returns how the body ends if the headers give no length. With `never`, there is no body. */
  onHead(head: MessageHead): 'never' | 'empty' | 'at-close'
  onMessage(head: MessageHead, body: Buffer): void
  /** Called at most once, for invalid or oversized input. Later input is discarded. */
  onInvalid(reason: string): void
}

const CRLF = '\r\n'

/** A step of parsing, which yields whenever it needs more input. */
type Parsing<T> = Generator<void, T, void>

class InvalidMessage extends Error {}

/** An incremental parser for requests or responses. */
export class MessageParser {
  readonly #listener: MessageListener
  readonly #parsing = this.#parseMessages()
  #input: Buffer = Buffer.alloc(0)
  #messageBytes = 0
  #isEnded = false
  #isInvalid = false

  constructor(listener: MessageListener) {
    this.#listener = listener
  }

  push(bytes: Buffer): void {
    if (this.#isInvalid) return
    this.#input = this.#input.length === 0 ? bytes : Buffer.concat([this.#input, bytes])
    this.#messageBytes += bytes.length
    try {
      if (this.#messageBytes > MESSAGE_BYTES_MAX)
        throw new InvalidMessage(`it is larger than ${MESSAGE_BYTES_MAX} bytes`)
      this.#parsing.next()
    } catch (error) {
      if (!(error instanceof InvalidMessage)) throw error
      this.#isInvalid = true
      this.#listener.onInvalid(error.message)
    }
  }

  /** Ends the input, which completes a body that has no length. */
  end(): void {
    this.#isEnded = true
    this.push(Buffer.alloc(0))
  }

  *#parseMessages(): Parsing<never> {
    for (;;) {
      const head = parseHead(yield* this.#readUntil(CRLF + CRLF))
      const body = Buffer.concat(yield* this.#readBody(head))
      this.#messageBytes = this.#input.length
      this.#listener.onMessage(head, body)
    }
  }

  *#readBody(head: MessageHead): Parsing<readonly Buffer[]> {
    const ending = this.#listener.onHead(head)
    const { 'content-length': length, 'transfer-encoding': encoding = '' } = head.headers
    if (ending === 'never') return []
    if (/chunked$/i.test(encoding)) return yield* this.#readChunks()
    if (length !== undefined) return yield* this.#read(parseLength(length, /^\d+$/, 10))
    return ending === 'empty' ? [] : yield* this.#read(Infinity)
  }

  *#readChunks(): Parsing<readonly Buffer[]> {
    const parts: Buffer[] = []
    for (;;) {
      const length = parseLength(yield* this.#readUntil(CRLF), /^[\da-f]+(?:;|$)/i, 16)
      if (length === 0) break
      parts.push(Buffer.concat(yield* this.#read(length)))
      yield* this.#readUntil(CRLF)
    }
    let trailer: string
    do trailer = yield* this.#readUntil(CRLF)
    while (trailer !== '')
    return parts
  }

  /** Reads `length` bytes. `Infinity` reads to the end of the input. */
  *#read(length: number): Parsing<readonly Buffer[]> {
    const parts: Buffer[] = []
    for (let missing = length; ; yield) {
      const part = this.#input.subarray(0, missing)
      this.#input = this.#input.subarray(part.length)
      parts.push(part)
      missing -= part.length
      if (missing === 0 || (missing === Infinity && this.#isEnded)) return parts
    }
  }

  *#readUntil(delimiter: string): Parsing<string> {
    while (!this.#input.includes(delimiter)) yield
    const end = this.#input.indexOf(delimiter)
    const text = this.#input.toString('latin1', 0, end)
    this.#input = this.#input.subarray(end + delimiter.length)
    return text
  }
}

function parseLength(text: string, pattern: RegExp, radix: number): number {
  if (!pattern.test(text)) throw new InvalidMessage(`'${text.slice(0, 20)}' is not a length`)
  return Number.parseInt(text, radix)
}

function parseHead(text: string): MessageHead {
  const [startLine = '', ...lines] = text.split(CRLF)
  const headers = new Map<string, string>()
  const cookies: string[] = []
  for (const line of lines) {
    const colon = line.indexOf(':')
    if (colon < 1) throw new InvalidMessage('a header has no name')
    const [name, value] = [line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim()]
    const previous = headers.get(name)
    const separator = name === 'cookie' ? '; ' : ', '
    if (name === 'set-cookie') cookies.push(value)
    else headers.set(name, previous === undefined ? value : previous + separator + value)
  }
  return { startLine: startLine.split(' '), headers: Object.fromEntries(headers), cookies }
}

/** Headers that describe one connection, and have no meaning on the simulated network. */
const CONNECTION_HEADERS = new Set([
  'connection',
  'keep-alive',
  'transfer-encoding',
  'trailer',
  'expect',
  'upgrade',
])

/** Removes the headers that a proxy would not forward. */
export function endToEndHeaders(headers: MessageHead['headers']): Record<string, string> {
  return Object.fromEntries(
    Object.entries(headers).filter(([name]) => !CONNECTION_HEADERS.has(name)),
  )
}

/** Returns the bytes of a message. The headers must describe the length of the body. */
export function formatMessage(
  startLine: string,
  headers: readonly (readonly [name: string, value: string])[],
  body: Uint8Array,
): Buffer {
  const lines = [startLine, ...headers.map(([name, value]) => `${name}: ${value}`), CRLF]
  return Buffer.concat([Buffer.from(lines.join(CRLF), 'latin1'), body])
}

/** False if the response has no body, whatever its headers say. */
export function hasResponseBody(method: string, status: number): boolean {
  return method !== 'HEAD' && status >= 200 && status !== 204 && status !== 304
}
