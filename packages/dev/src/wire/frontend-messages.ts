/**
 * Decodes the messages that a PostgreSQL client sends.
 *
 * Source: PostgreSQL 18, section 54.7, "Message Formats", protocol version 3.
 */

/** A parameter value: text, bytes in the binary format, or null. */
type Value = string | Uint8Array | null

/** A message of the startup phase. These have no type byte. */
export type StartupMessage =
  | { readonly kind: 'sslRequest' | 'gssRequest' }
  | { readonly kind: 'cancelRequest'; readonly processId: number }
  | {
      readonly kind: 'startup'
      readonly minorVersion: number
      readonly parameters: ReadonlyMap<string, string>
    }

/** Creates a prepared statement. A parameter type of 0 is inferred. */
export interface ParseMessage {
  readonly kind: 'parse'
  readonly name: string
  readonly text: string
  readonly parameterTypes: readonly number[]
}

/** Creates a portal from a prepared statement. */
export interface BindMessage {
  readonly kind: 'bind'
  readonly portal: string
  readonly statement: string
  readonly values: readonly Value[]
  readonly resultFormats: readonly number[]
}

/** Describes or closes a prepared statement or a portal. */
export interface TargetMessage {
  readonly kind: 'describe' | 'close'
  readonly isPortal: boolean
  readonly name: string
}

/** A message after the startup phase. */
export type FrontendMessage =
  | ParseMessage
  | BindMessage
  | TargetMessage
  | { readonly kind: 'query'; readonly text: string }
  | { readonly kind: 'execute'; readonly portal: string; readonly rowsMax: number }
  | { readonly kind: 'sync' | 'flush' | 'terminate' | 'copy' }

const REQUEST_CODES = { cancel: 80_877_102, ssl: 80_877_103, gss: 80_877_104 }
const MAJOR_VERSION = 3
const FORMAT_BINARY = 1

/** PostgreSQL's own limit. */
const STARTUP_BYTES_MAX = 10_000

/** PostgreSQL accepts 1 GB, which would not fit in the memory of the simulated database. */
const MESSAGE_BYTES_MAX = 256 * 1024 * 1024

/** Returns true if a connection that starts with these bytes speaks the PostgreSQL protocol. */
export function isPostgresStartup(bytes: Buffer): boolean {
  if (bytes.length < 8 || bytes.readUInt32BE(0) > STARTUP_BYTES_MAX) return false
  const code = bytes.readUInt32BE(4)
  return code >>> 16 === MAJOR_VERSION || Object.values(REQUEST_CODES).includes(code)
}

/** Splits the bytes of a connection into messages. Its methods throw if a message is malformed. */
export class MessageDecoder {
  #bytes: Buffer = Buffer.alloc(0)

  push(bytes: Buffer): void {
    this.#bytes = this.#bytes.length === 0 ? bytes : Buffer.concat([this.#bytes, bytes])
  }

  /** Returns the next message of the startup phase, if all of it has arrived. */
  nextStartup(): StartupMessage | undefined {
    const body = this.#take(0, STARTUP_BYTES_MAX)
    return body && decodeStartup(body)
  }

  /** Returns the next message, if all of it has arrived. */
  next(): FrontendMessage | undefined {
    const type = String.fromCharCode(this.#bytes[0] ?? 0)
    const body = this.#take(1, MESSAGE_BYTES_MAX)
    return body && decode(type, body)
  }

  /** Like `next`, but also returns the message as it was sent. */
  nextWithBytes(): { readonly message: FrontendMessage; readonly bytes: Buffer } | undefined {
    const before = this.#bytes
    const message = this.next()
    return message && { message, bytes: before.subarray(0, before.length - this.#bytes.length) }
  }

  /** Returns the response to a request for the password, if all of it has arrived. */
  nextPassword(): string | undefined {
    return this.#take(1, STARTUP_BYTES_MAX)?.string()
  }

  #take(lengthAt: number, bytesMax: number): Body | undefined {
    if (this.#bytes.length < lengthAt + 4) return undefined
    const length = this.#bytes.readUInt32BE(lengthAt)
    if (length < 4 || length > bytesMax) throw new RangeError(`invalid message length ${length}`)
    const end = lengthAt + length
    if (this.#bytes.length < end) return undefined
    const body = new Body(this.#bytes.subarray(lengthAt + 4, end))
    this.#bytes = this.#bytes.subarray(end)
    return body
  }
}

function decodeStartup(body: Body): StartupMessage {
  const code = body.int32()
  if (code === REQUEST_CODES.ssl) return { kind: 'sslRequest' }
  if (code === REQUEST_CODES.gss) return { kind: 'gssRequest' }
  if (code === REQUEST_CODES.cancel) return { kind: 'cancelRequest', processId: body.int32() }
  if (code >>> 16 !== MAJOR_VERSION) throw new RangeError('unsupported frontend protocol')
  const parameters = new Map<string, string>()
  for (let name = body.string(); name !== ''; name = body.string())
    parameters.set(name, body.string())
  return { kind: 'startup', minorVersion: code & 0xffff, parameters }
}

function decode(type: string, body: Body): FrontendMessage {
  switch (type) {
    case 'Q':
      return { kind: 'query', text: body.string() }
    case 'P': {
      const [name, text] = [body.string(), body.string()]
      return { kind: 'parse', name, text, parameterTypes: body.list(() => body.int32()) }
    }
    case 'B':
      return decodeBind(body)
    case 'D':
    case 'C': {
      const target = body.string()
      const kind = type === 'D' ? 'describe' : 'close'
      return { kind, isPortal: target.startsWith('P'), name: target.slice(1) }
    }
    case 'E':
      return { kind: 'execute', portal: body.string(), rowsMax: body.int32() }
    case 'S':
      return { kind: 'sync' }
    case 'H':
      return { kind: 'flush' }
    case 'X':
      return { kind: 'terminate' }
    case 'd':
    case 'c':
    case 'f':
      return { kind: 'copy' }
    default:
      throw new RangeError(`invalid frontend message type ${type.charCodeAt(0)}`)
  }
}

function decodeBind(body: Body): BindMessage {
  const [portal, statement] = [body.string(), body.string()]
  const formats = body.list(() => body.uint16())
  const values = body.list((index): Value => {
    const bytes = body.value()
    return bytes === null || formatAt(formats, index) === FORMAT_BINARY ? bytes : bytes.toString()
  })
  return { kind: 'bind', portal, statement, values, resultFormats: body.list(() => body.uint16()) }
}

/** Returns the format of one value. No formats means text, and a single one applies to all. */
export function formatAt(formats: readonly number[], index: number): number {
  return formats[formats.length === 1 ? 0 : index] ?? 0
}

/** Reads the fields of one message. */
class Body {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  uint16(): number {
    return this.#take(2).readUInt16BE()
  }

  int32(): number {
    return this.#take(4).readInt32BE()
  }

  string(): string {
    const length = this.#bytes.indexOf(0, this.#at) - this.#at
    if (length < 0) throw new RangeError('invalid string in message')
    return this.#take(length + 1).toString('utf8', 0, length)
  }

  value(): Buffer | null {
    const length = this.int32()
    return length < 0 ? null : this.#take(length)
  }

  list<T>(read: (index: number) => T): T[] {
    return Array.from({ length: this.uint16() }, (_, index) => read(index))
  }

  #take(length: number): Buffer {
    if (this.#at + length > this.#bytes.length)
      throw new RangeError('insufficient data left in message')
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }
}
