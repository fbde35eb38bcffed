/**
 * Encodes the messages that the server sends, as strings with one character for each byte. Rows,
 * descriptions and notices already have this form when they come from PostgreSQL.
 *
 * Source: PostgreSQL 18, section 54.7, "Message Formats", protocol version 3.
 */
import { formatAt } from './frontend-messages.ts'
import type { Notification } from './protocol.ts'

type EncodedMessage = string

const int16 = (value: number): string => String.fromCharCode((value >>> 8) & 0xff, value & 0xff)
const int32 = (value: number): string => int16(value >>> 16) + int16(value)
const string = (text: string): string => `${Buffer.from(text).toString('latin1')}\0`
const encode = (type: string, body = ''): EncodedMessage => type + int32(body.length + 4) + body

/** Asks for the password in clear text. */
export const PASSWORD_REQUEST: EncodedMessage = encode('R', int32(3))
/** Accepts the client. */
export const AUTHENTICATION_OK: EncodedMessage = encode('R', int32(0))
/** The response to Parse. */
export const PARSE_COMPLETE: EncodedMessage = encode('1')
/** The response to Bind. */
export const BIND_COMPLETE: EncodedMessage = encode('2')
/** The response to Close. */
export const CLOSE_COMPLETE: EncodedMessage = encode('3')
/** Describes a statement that returns no rows. */
export const NO_DATA: EncodedMessage = encode('n')
/** Describes a statement that takes no parameters. */
export const NO_PARAMETERS: EncodedMessage = encode('t', int16(0))
/** The result of a query without statements. */
export const EMPTY_QUERY: EncodedMessage = encode('I')
/** Ends an Execute that reached its row limit. */
export const PORTAL_SUSPENDED: EncodedMessage = encode('s')

/** Tells a client that asked for a later version that the server speaks 3.0. */
export const NEGOTIATE_VERSION: EncodedMessage = encode('v', int32(3 << 16) + int32(0))

const STATUS_CODES = { idle: 'I', open: 'T', failed: 'E' }

/** The warning for COMMIT or ROLLBACK outside an explicit transaction. */
export const NO_TRANSACTION_WARNING: EncodedMessage = encode(
  'N',
  'SWARNING\0VWARNING\0C25P01\0Mthere is no transaction in progress\0\0',
)

/** The code of each field of an error, by the name of its property. */
const ERROR_FIELDS = Object.entries({
  code: 'C',
  message: 'M',
  detail: 'D',
  hint: 'H',
  position: 'P',
  internalPosition: 'p',
  internalQuery: 'q',
  where: 'W',
  schema: 's',
  table: 't',
  column: 'c',
  dataType: 'd',
  constraint: 'n',
  file: 'F',
  line: 'L',
  routine: 'R',
})

/** The bytes that follow a column's name in a RowDescription. The last two are its format. */
const COLUMN_BYTES = 18

/** Reports the value of a setting. */
export function parameterStatus(name: string, value: string): EncodedMessage {
  return encode('S', string(name) + string(value))
}

/** The secret key is constant. A server that others can reach must choose a random process ID. */
export function backendKeyData(processId: number): EncodedMessage {
  return encode('K', int32(processId) + int32(1))
}

/** Ends a response, with the status of the transaction. */
export function readyForQuery(status: 'idle' | 'open' | 'failed'): EncodedMessage {
  return encode('Z', STATUS_CODES[status])
}

/** Ends a result, with a tag such as `INSERT 0 1`. */
export function commandComplete(tag: string): EncodedMessage {
  return encode('C', string(tag))
}

/** Delivers a notification. */
export function notificationResponse(
  { channel, payload }: Notification,
  processId: number,
): EncodedMessage {
  return encode('A', int32(processId) + string(channel) + string(payload))
}

/** Encodes an error from properties that are named as in `pg`. */
export function errorResponse(severity: 'ERROR' | 'FATAL', error: object): EncodedMessage {
  const fields = ERROR_FIELDS.map(([name, code]) => {
    const value: unknown = Reflect.get(error, name)
    return typeof value === 'string' ? code + string(value) : ''
  })
  return encode('E', `S${string(severity)}V${string(severity)}${fields.join('')}\0`)
}

/** Encodes a warning. */
export function warning(message: string): EncodedMessage {
  return encode('N', `SWARNING\0VWARNING\0C01000\0M${string(message)}\0`)
}

/** Returns true if the message is a notice with this SQLSTATE. */
export function isNotice(message: EncodedMessage, code: string): boolean {
  return message.startsWith('N') && message.includes(`\0C${code}\0`)
}

/** Returns a RowDescription whose columns have the given formats. */
export function withFormats(
  rowDescription: EncodedMessage,
  formats: readonly number[],
): EncodedMessage {
  const bytes = Buffer.from(rowDescription, 'latin1')
  for (let index = 0, at = 7; at < bytes.length; index += 1) {
    at = bytes.indexOf(0, at) + 1 + COLUMN_BYTES
    bytes.writeUInt16BE(formatAt(formats, index), at - 2)
  }
  return bytes.toString('latin1')
}
