/**
 * Validates the `tracestate` header.
 *
 * @see https://www.w3.org/TR/trace-context/#tracestate-header
 */

const MEMBERS_MAX = 32

/** The length that the standard requires every participant to propagate. */
const CHARS_MAX = 512

/** When a header is too long, members above this length are removed first. */
const LONG_MEMBER_CHARS = 128

/** A key, and a value of printable ASCII without `,` and `=`. */
const MEMBER = /^([a-z0-9][a-z0-9_\-*/@]{0,255})=[\x20-\x2b\x2d-\x3c\x3e-\x7e]{1,256}$/

/**
 * Returns the header without empty members and optional whitespace, shortened by whole members to
 * 512 characters. Of a repeated key, it keeps the first member, which is the most recent. Returns
 * `undefined` if a member is invalid, or there are none or more than 32.
 */
export function parseTracestate(header: string): string | undefined {
  const all = header
    .split(',')
    .map(trimOptionalWhitespace)
    .filter((member) => member !== '')
  if (all.length > MEMBERS_MAX) return undefined
  const keys = all.map((member) => MEMBER.exec(member)?.[1])
  if (keys.includes(undefined)) return undefined
  const members = all.filter((_, index) => keys.indexOf(keys[index]) === index)
  while (members.join(',').length > CHARS_MAX) {
    // If no member is long, the index is -1, which removes the last one.
    members.splice(
      members.findLastIndex(({ length }) => length > LONG_MEMBER_CHARS),
      1,
    )
  }
  return members.length === 0 ? undefined : members.join(',')
}

function trimOptionalWhitespace(text: string): string {
  let [from, to] = [0, text.length]
  while (text[from] === ' ' || text[from] === '\t') from += 1
  while (to > from && (text[to - 1] === ' ' || text[to - 1] === '\t')) to -= 1
  return text.slice(from, to)
}
