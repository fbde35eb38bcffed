/**
 * Reduces an error's text to the pattern by which errors are grouped. It is SQL, so that a repair can check a row's
 * group again under its lock.
 */
import type { Database } from '../../db/database.ts'
import { selectRows } from './bounded-reads.ts'

const BEFORE_STATUS =
  '(?:[Ss]tatus|STATUS|HTTP(?:/[0-9.]+)?|[Hh]ttp|[Rr]esponse code|responded|answered|returned| with)' +
  '(?:[ _]?(?:[Cc]ode|[Ee]rror))?'

/** These count as statuses in any wording. An ID with such a value only gets a group of its own, which is harmless. */
const COMMON_STATUS = '40[0-489]|410|42[29]|50[0-4]|52[0-4]'

/** An HTTP status. It says whether a request may have taken effect, so a pattern keeps it. */
const HTTP_STATUS = String.raw`${BEFORE_STATUS}[ :="'(]*[1-5][0-9]{2}\M|\m(?:${COMMON_STATUS})\M`

/** Regular expressions and their replacements, in the order in which they apply. `#` stands for a value. */
const RULES = [
  // What Holdfast adds when retries end, so that failed and retrying work share a group.
  [
    ' gave up after attempt [0-9]+| [(]limited by `retry.maxDuration`[)]|[.] No release has continued the run .*',
    '',
  ],
  // The ID of a child, and the item in the name of a step such as `pay:alice`.
  ["' [^']+ of step '", "' # of step '"],
  [":[^' ]+'", ":#'"],
  // Words with a digit or an @, and IDs such as `cus_NffrFeUf` or `deadbeef` that happen to have no digit.
  [
    String.raw`(${HTTP_STATUS})|[\w+-]*[0-9][\w-]*|[\w.+-]+@[\w.-]+|\m[a-z]+_[a-z]*[A-Z]\w*|\m[a-f]{6,}\M`,
    String.raw`\1#`,
  ],
  // Decimal numbers, times, addresses and lists.
  ['#([.,:/ ]+#)+', '#'],
] as const

const quote = (text: string): string => `E'${text.replaceAll(/['\\]/g, '$&$&')}'`

/** Returns the SQL for the pattern of a text. Only its beginning counts, because long texts are stored truncated. */
export const patternSql = (text: string): string =>
  `left(${RULES.reduce(
    (sql, [pattern, replacement]) =>
      `regexp_replace(${sql}, ${quote(pattern)}, ${quote(replacement)}, 'g')`,
    `coalesce(${text}, '') collate "C"`,
  )}, 300)`

/** Returns the SQL for the ID of the group with a pattern. */
export const groupIdSql = (salt: string, pattern: string): string =>
  `left(encode(sha256(convert_to(${salt} || ${pattern}, 'UTF8')), 'hex'), 16)`

/**
 * Returns a text that all instances agree on and that no route reveals: the microseconds at which some migrations were
 * applied. Without it, a user who may not read an error could test guesses against the ID of its group.
 */
export async function readSalt(database: Database): Promise<string> {
  const [row] = await selectRows<{ salt: string | null }>(
    database,
    () => `
      select string_agg(extract(epoch from applied_at)::text, ' ' order by number) as salt
      from hf.migration
      where scope = 'hf:jobs'
        and number <= 8`,
  )
  return row?.salt ?? ''
}
