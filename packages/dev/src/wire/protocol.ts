/**
 * A single-pass encoder and decoder for the subset of the PostgreSQL wire protocol that the
 * simulator uses.
 *
 * A simulation spends most of its time on statements, and a general-purpose parser often takes
 * longer to read a response than PostgreSQL takes to produce it. This one leaves values as text,
 * copies nothing twice, and skips unneeded messages.
 *
 * Invariants:
 *   exchanges-end-with-ready: An exchange ends with Sync or consists of one Query, so every response ends with
 *     ReadyForQuery.
 *   parsed-responses-own-their-bytes: A parsed response holds no reference to the bytes that it was read from.
 *
 * Source: PostgreSQL 18, chapter 54, "Frontend/Backend Protocol", version 3.
 */
import pg from 'pg'

/** A statement parameter, which is text, bytes or null. */
export type Parameter = string | Uint8Array | null

/** A column from a RowDescription message. */
export interface Field {
  readonly name: string
  readonly type: number
}

/** The arguments of NOTIFY. */
export interface Notification {
  readonly channel: string
  readonly payload: string
}

/** The messages that are passed on to a program's driver, with one character for each byte. */
export interface EncodedMessages {
  readonly rows: string[]
  readonly notices: string[]
  /** The calls of the simulator's `pg_notify`, which reports them as notices. */
  readonly notifications: Notification[]
  parameterDescription?: string
  rowDescription?: string
}

/** The response to one exchange. */
export interface BackendResponse {
  /**
   * The columns, or `undefined` if no description was requested or the statement returns no rows.
   */
  fields: readonly Field[] | undefined
  readonly rows: (readonly (string | null)[])[]
  /** The command tag, such as `INSERT 0 1`. */
  tag: string
  /** The committed notifications that the session received. */
  readonly received: Notification[]
  isParsed: boolean
  /** The number of parameters of the described statement. */
  parameterCount: number
  /** True inside a transaction block, including a failed one. */
  isInTransaction: boolean
  isFailed: boolean
  error: Error | undefined
}

/** The initial size of the write buffer, which grows as needed. */
const INITIAL_BUFFER_BYTES = 16 * 1024

const FORMAT_BINARY = 1

const PROTOCOL_VERSION = 3 << 16

/** The SQLSTATE field of the notice that the simulator's `pg_notify` raises. */
const NOTIFY_CODE = '\0CHFNOT\0'

/** Encodes a sequence of frontend messages. */
export class Writer {
  #buffer = Buffer.allocUnsafe(INITIAL_BUFFER_BYTES)
  #end = 0
  #begin = 0

  /**
   * Returns the bytes written since the last call. They are valid until the next message is
   * started.
   */
  take(): Uint8Array {
    const bytes = this.#buffer.subarray(0, this.#end)
    this.#end = 0
    return bytes
  }

  /** The only message without a type byte. */
  startup(parameters: readonly (readonly [name: string, value: string])[]): void {
    this.#begin = this.#end
    this.#writeInt32(0)
    this.#writeInt32(PROTOCOL_VERSION)
    for (const text of [...parameters.flat(), '']) this.#writeString(text)
    this.#endMessage()
  }

  query(text: string): void {
    this.#startMessage('Q')
    this.#writeString(text)
    this.#endMessage()
  }

  parse(statement: string, text: string, types: readonly number[] = []): void {
    this.#startMessage('P')
    this.#writeString(statement)
    this.#writeString(text)
    this.#writeUint16(types.length)
    for (const type of types) this.#writeInt32(type)
    this.#endMessage()
  }

  bind(statement: string, values: readonly Parameter[], formats: readonly number[] = []): void {
    this.#startMessage('B')
    this.#writeString('')
    this.#writeString(statement)
    this.#writeUint16(values.length)
    for (const value of values) this.#writeUint16(value instanceof Uint8Array ? FORMAT_BINARY : 0)
    this.#writeUint16(values.length)
    for (const value of values) this.#writeValue(value)
    this.#writeUint16(formats.length)
    for (const format of formats) this.#writeUint16(format)
    this.#endMessage()
  }

  describeStatement(statement: string): void {
    this.#startMessage('D')
    this.#writeString(`S${statement}`)
    this.#endMessage()
  }

  describePortal(): void {
    this.#startMessage('D')
    this.#writeString('P')
    this.#endMessage()
  }

  execute(): void {
    this.#startMessage('E')
    this.#writeString('')
    this.#writeInt32(0)
    this.#endMessage()
  }

  flush(): void {
    this.#startMessage('H')
    this.#endMessage()
  }

  copyFail(reason: string): void {
    this.#startMessage('f')
    this.#writeString(reason)
    this.#endMessage()
  }

  sync(): void {
    this.#startMessage('S')
    this.#endMessage()
  }

  #startMessage(kind: string): void {
    this.#reserve(5)
    this.#buffer[this.#end] = kind.charCodeAt(0)
    this.#begin = this.#end + 1
    this.#end += 5
  }

  /** The length field includes itself but not the type byte. */
  #endMessage(): void {
    this.#buffer.writeInt32BE(this.#end - this.#begin, this.#begin)
  }

  #writeValue(value: Parameter): void {
    if (value === null) return this.#writeInt32(-1)
    const length = typeof value === 'string' ? Buffer.byteLength(value) : value.length
    this.#writeInt32(length)
    this.#reserve(length)
    if (typeof value === 'string') this.#buffer.write(value, this.#end)
    else this.#buffer.set(value, this.#end)
    this.#end += length
  }

  /** Writes a null-terminated UTF-8 string. */
  #writeString(text: string): void {
    this.#reserve(text.length * 3 + 1)
    this.#end += this.#buffer.write(text, this.#end)
    this.#buffer[this.#end] = 0
    this.#end += 1
  }

  #writeUint16(value: number): void {
    this.#reserve(2)
    this.#end = this.#buffer.writeUInt16BE(value, this.#end)
  }

  #writeInt32(value: number): void {
    this.#reserve(4)
    this.#end = this.#buffer.writeInt32BE(value, this.#end)
  }

  #reserve(bytes: number): void {
    if (this.#end + bytes <= this.#buffer.length) return
    const larger = Buffer.allocUnsafe(2 * (this.#end + bytes))
    this.#buffer.copy(larger, 0, 0, this.#end)
    this.#buffer = larger
  }
}

/**
 * Parses all the backend messages of one exchange. If `encoded` is given, rows, descriptions and
 * notices are added to it instead.
 */
export function parseResponse(bytes: Uint8Array, encoded?: EncodedMessages): BackendResponse {
  const response: BackendResponse = {
    isParsed: false,
    parameterCount: 0,
    fields: undefined,
    rows: [],
    tag: '',
    received: [],
    isInTransaction: false,
    isFailed: false,
    error: undefined,
  }
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  let at = 0
  while (at + 5 <= buffer.length) {
    const end = at + 1 + buffer.readInt32BE(at + 1)
    const kind = String.fromCharCode(buffer[at] ?? 0)
    const message = new Reader(buffer, at + 5, end)
    if (encoded !== undefined)
      keepMessage(encoded, kind, buffer.toString('latin1', at, end), message)
    if (encoded === undefined || (kind !== 'D' && kind !== 'T'))
      applyMessage(response, kind, message)
    at = end
  }
  return response
}

function applyMessage(response: BackendResponse, kind: string, message: Reader): void {
  if (kind === 'D') response.rows.push(message.readRow())
  else if (kind === 'C') response.tag = message.readString()
  else if (kind === 'T') response.fields = message.readFields()
  else if (kind === '1') response.isParsed = true
  else if (kind === 't') response.parameterCount = message.readUint16()
  else if (kind === 'E') response.error ??= message.readError()
  else if (kind === 'A') response.received.push(message.readNotification())
  else if (kind === 'Z') {
    const status = message.readChar()
    response.isInTransaction = status !== 'I'
    response.isFailed = status === 'E'
  }
}

function keepMessage(encoded: EncodedMessages, kind: string, text: string, message: Reader): void {
  if (kind === 'D') encoded.rows.push(text)
  else if (kind === 'T') encoded.rowDescription = text
  else if (kind === 't') encoded.parameterDescription = text
  else if (kind === 'N' && text.includes(NOTIFY_CODE)) {
    const { message: channel = '', detail: payload = '' } = message.readNoticeFields()
    encoded.notifications.push({ channel, payload })
  } else if (kind === 'N' || kind === 'S') encoded.notices.push(text)
}

/** Reads the fields of one backend message. */
class Reader {
  readonly #buffer: Buffer
  readonly #end: number
  #at: number

  constructor(buffer: Buffer, at: number, end: number) {
    this.#buffer = buffer
    this.#at = at
    this.#end = end
  }

  readChar(): string {
    return String.fromCharCode(this.#buffer[this.#at++] ?? 0)
  }

  readString(): string {
    const end = this.#buffer.indexOf(0, this.#at)
    const text = this.#buffer.toString('utf8', this.#at, end)
    this.#at = end + 1
    return text
  }

  readRow(): readonly (string | null)[] {
    const values: (string | null)[] = []
    for (let count = this.readUint16(); count > 0; count -= 1) values.push(this.#readValue())
    return values
  }

  readFields(): readonly Field[] {
    const fields: Field[] = []
    for (let count = this.readUint16(); count > 0; count -= 1) {
      const name = this.readString()
      // The table OID and column number precede the type, and the size, modifier and format follow
      // it. None of them are needed.
      fields.push({ name, type: this.#buffer.readUInt32BE(this.#at + 6) })
      this.#at += 18
    }
    return fields
  }

  readNotification(): Notification {
    // The sender's process ID is the same for all sessions.
    this.#at += 4
    return { channel: this.readString(), payload: this.readString() }
  }

  /** Parses an ErrorResponse or a NoticeResponse, using the same field names as `pg`. */
  readNoticeFields(): Record<string, string> {
    const parts: Record<string, string> = {}
    for (let kind = this.readChar(); kind !== '\0'; kind = this.readChar()) {
      const name = ERROR_FIELDS[kind]
      const value = this.readString()
      if (name !== undefined) parts[name] = value
    }
    return parts
  }

  readError(): Error {
    const { message = 'PostgreSQL returned an error without a message', ...rest } =
      this.readNoticeFields()
    return Object.assign(new pg.DatabaseError(message, this.#end, 'error'), rest)
  }

  readUint16(): number {
    this.#at += 2
    return this.#buffer.readUInt16BE(this.#at - 2)
  }

  #readValue(): string | null {
    const length = this.#buffer.readInt32BE(this.#at)
    this.#at += 4
    if (length < 0) return null
    this.#at += length
    return this.#buffer.toString('utf8', this.#at - length, this.#at)
  }
}

const ERROR_FIELDS: Readonly<Record<string, string>> = {
  S: 'severity',
  C: 'code',
  M: 'message',
  D: 'detail',
  H: 'hint',
  P: 'position',
  p: 'internalPosition',
  q: 'internalQuery',
  W: 'where',
  s: 'schema',
  t: 'table',
  c: 'column',
  d: 'dataType',
  n: 'constraint',
  F: 'file',
  L: 'line',
  R: 'routine',
}
