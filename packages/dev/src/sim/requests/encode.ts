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
