/**
 * Keeps diagnostic text, such as an error or a progress, within the encoding of the database.
 *
 * A database in LATIN1 rejects a curly quote. An attempt whose error has one could then never record its failure.
 * Errors are described far from any connection, so one such database makes the whole process escape its diagnostics.
 */
let isLimitedToAscii = false

/** Call it with the `server_encoding` of each new connection. */
export function noteServerEncoding(encoding: string): void {
  // With SQL_ASCII, the server stores any bytes.
  isLimitedToAscii ||= encoding !== 'UTF8' && encoding !== 'SQL_ASCII'
}

/** Writes the characters that a database may reject as escapes, such as `\u2019`. Never use it for data or keys. */
export function toServerEncoding(text: string): string {
  if (!isLimitedToAscii) return text
  return text.replaceAll(
    /[\u0080-\uFFFF]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
