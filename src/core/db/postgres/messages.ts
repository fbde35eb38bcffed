/**
 * Encodes the messages of a round trip as Latin-1 text, which has one character per byte. They can then
 * be joined and written in one pass, whereas the driver's encoder allocates and copies a buffer for each.
 *
 * Source: PostgreSQL 18, section 54.7 (message formats). `messages.test.ts` compares them with the driver's.
 */

/** A parameter as it is sent. */
export type WireValue = string | Buffer | null

const int16 = (n: number): string => String.fromCharCode((n >> 8) & 0xff, n & 0xff)
const int32 = (n: number): string =>
  String.fromCharCode((n >> 24) & 0xff, (n >> 16) & 0xff, (n >> 8) & 0xff, n & 0xff)
const message = (type: string, body: string): string => type + int32(4 + body.length) + body

function toBytes(value: string | Buffer): string {
  if (typeof value !== 'string') return value.toString('latin1')
  return /[\u0080-\uffff]/.test(value) ? Buffer.from(value).toString('latin1') : value
}

/** Statement names must be ASCII. The portal is always the unnamed one, and results are always text. */
export const messages = {
  parse: (name: string, text: string): string => message('P', `${name}\0${toBytes(text)}\0\0\0`),
  bind(name: string, values: readonly WireValue[]): string {
    let formats = int16(values.length)
    let params = formats
    for (const value of values) {
      const bytes = value === null ? '' : toBytes(value)
      formats += value === null || typeof value === 'string' ? '\0\0' : '\0\u0001'
      params += int32(value === null ? -1 : bytes.length) + bytes
    }
    return message('B', `\0${name}\0${formats}${params}\0\u0001\0\0`)
  },
  describeStatement: (name: string): string => message('D', `S${name}\0`),
  close: (name: string): string => message('C', `S${name}\0`),
  copyFail: (reason: string): string => message('f', `${reason}\0`),
  describePortal: 'D\0\0\0\u0006P\0',
  execute: 'E\0\0\0\u0009\0\0\0\0\0',
  sync: 'S\0\0\0\u0004',
}
