/**
 * Bounds the work of parsing a multipart form, before the parser sees it.
 *
 * The parser's cost is the size of the body times the length of the boundary, plus a high constant
 * for each part and each header line.
 */
import { malformedError } from '../body.ts'

/** RFC 2046, section 5.1.1, allows 70 characters. */
const BOUNDARY = /;\s*boundary=(?:"([ !#-[\]-~]{1,70})"|([!#-:<-[\]-~]{1,70}))\s*(?:;|$)/i
const PART_HEAD_BYTES_MAX = 1_024
const PART_HEADERS_MAX = 8

/**
 * Checks the limits, and returns the content type to parse with. It has only the boundary that was
 * checked, so the parser cannot choose another one.
 *
 * @throws HF_REQUEST_MALFORMED (effect none)
 */
export function checkMultipart(bytes: Uint8Array, contentType: string, partsMax: number): string {
  const boundary = readBoundary(contentType)
  const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const delimiter = `--${boundary}`
  let at = body.indexOf(delimiter)
  for (let parts = 0; at !== -1; parts += 1) {
    if (parts > partsMax) throw malformedError(`the form has more than ${partsMax} values`)
    const start = at + delimiter.length
    checkPartHead(body.toString('latin1', start, start + PART_HEAD_BYTES_MAX))
    at = body.indexOf(delimiter, start)
  }
  return `multipart/form-data; boundary="${boundary}"`
}

/** @throws HF_REQUEST_MALFORMED (effect none) if the content type has no valid boundary. */
export function readBoundary(contentType: string): string {
  const [, quoted, bare] = BOUNDARY.exec(contentType) ?? []
  const boundary = quoted ?? bare
  if (boundary !== undefined) return boundary
  throw malformedError('a multipart form needs a boundary of 1 to 70 characters')
}

/** `text` follows a delimiter. The last delimiter is followed by `--` instead of a part. */
function checkPartHead(text: string): void {
  if (text.startsWith('--')) return
  const end = text.indexOf('\r\n\r\n')
  if (end !== -1 && text.slice(0, end).split('\n').length - 1 <= PART_HEADERS_MAX) return
  throw malformedError(
    `the headers of a form field must end within ${PART_HEADERS_MAX} lines and ${PART_HEAD_BYTES_MAX} bytes`,
  )
}
