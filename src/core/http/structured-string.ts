/**
 * Parses a header whose value is a structured field with a string: RFC 9651, sections 3.3 and 3.3.3.
 */

const STRING = /"(?:[\x20\x21\x23-\x5b\x5d-\x7e]|\\["\\])*"/

/** The types that the value of a parameter can have. */
const VALUES = {
  string: STRING,
  decimal: /-?\d{1,12}\.\d{1,3}/,
  integerOrDate: /@?-?\d{1,15}/,
  token: /[A-Za-z*][\w!#$%&'*+.^`|~:/-]*/,
  bytes: /:[A-Za-z\d+/=]*:/,
  boolean: /\?[01]/,
  displayString: /%"(?:[\x20\x21\x23\x24\x26-\x7e]|%[\da-f]{2})*"/,
}

const VALUE = Object.values(VALUES)
  .map(({ source }) => source)
  .join('|')
const PARAMETER = `; *[a-z*][a-z0-9_.*-]*(?:=(?:${VALUE}))?`
const ITEM = new RegExp(`^ *(${STRING.source})(?:${PARAMETER})* *$`)

/** Returns the string without its quotes, escapes and parameters, or `undefined` if `text` is anything else. */
export function parseStructuredString(text: string): string | undefined {
  const [, quoted] = ITEM.exec(text) ?? []
  return quoted?.slice(1, -1).replaceAll(/\\(["\\])/g, '$1')
}
