/**
 * Encodes the parts of a generated request.
 */
import { asObject } from '../../codegen/index.ts'

/** The media type of a form. */
export const FORM = 'application/x-www-form-urlencoded'

/** Returns a string unchanged, and any other value as JSON. */
export function toText(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value)
}

/** Encodes an object as a form. An array repeats its name. */
export function encodeForm(fields: unknown): string {
  const pairs = Object.entries(asObject(fields))
    .filter(([, value]) => value !== undefined && value !== null)
    .flatMap(([name, value]) =>
      [value].flat().map((each): [string, string] => [name, toText(each)]),
    )
  return new URLSearchParams(pairs).toString()
}

const BOUNDARY = 'simulated-boundary'

/** The media type of what `encodeMultipart` returns. */
export const MULTIPART: string = `multipart/form-data; boundary=${BOUNDARY}`

/** A PNG image of one pixel, which most servers accept as a file. */
const IMAGE = Buffer.from(
  'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg==',
  'base64',
)

/** Encodes an object as a form in which each of `files` is a small image. */
export function encodeMultipart(fields: unknown, files: readonly string[]): Uint8Array {
  const head = (name: string): string =>
    `--${BOUNDARY}\r\nContent-Disposition: form-data; name=${JSON.stringify(name)}`
  const texts = [...new URLSearchParams(encodeForm(fields))].filter(
    ([name]) => !files.includes(name),
  )
  const parts = [
    ...texts.map(([name, value]) => `${head(name)}\r\n\r\n${value}\r\n`),
    ...files.flatMap((name) => [
      `${head(name)}; filename="image.png"\r\nContent-Type: image/png\r\n\r\n`,
      IMAGE,
      '\r\n',
    ]),
    `--${BOUNDARY}--\r\n`,
  ]
  return Buffer.concat(parts.map((each) => Buffer.from(each)))
}

/** Appends an object to a path as its query string. */
export function withQuery(path: string, fields: unknown): string {
  const query = encodeForm(fields)
  return query === '' ? path : `${path}?${query}`
}

/** Converts the values of an object to strings. */
export function toHeaders(fields: unknown): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(asObject(fields)).map(([name, value]) => [name, toText(value)]),
  )
}
