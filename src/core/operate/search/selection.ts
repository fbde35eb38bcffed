/**
 * Describes a set of jobs or runs, and turns that description into SQL conditions on the row `job`.
 *
 * Code, the command line and the console all select work this way. Every parameter is text, which no driver converts.
 */
import { atMs } from '../../db/sql-times.ts'
import type { Statement } from '../../db/connection.ts'
import { hasHashSql } from '../../jobs/unique-keys.ts'
import { ENDED_AT_SQL, STARTED_AT_SQL, STARTER_SQL } from '../../jobs/columns.ts'
import { isCiphertext, isCiphertextSql } from '../../encryption/ciphertext.ts'
import { decrypt, isUnreadable, type Place, SHARED_ID_SQL } from '../../encryption/values.ts'
import { withoutMarks } from '../../model/serialization/stored-json.ts'

/** Adds a parameter to the statement that is being built, and returns the SQL for its text. */
export type Bind = (value: string | number) => string

/** Builds a statement. Each string that `bind` returns must become part of its text. */
export function buildStatement(write: (bind: Bind) => string): Statement {
  const params: string[] = []
  return { text: write((value) => `$${params.push(String(value))}::text`), params }
}

/** Returns the SQL for an array of text. */
export const listSql = (bind: Bind, values: readonly string[]): string =>
  `array(select json_array_elements_text(${bind(JSON.stringify(values))}::json))`

/** The values of the column `status` of unfinished and of finished rows. */
export const STORED_STATUSES = {
  unfinished: ['scheduled', 'ready', 'running', 'blocked', 'parked'],
  finished: ['completed', 'failed', 'canceled'],
} as const

/** The values of that column in the row of a job. */
export const STORED_JOB_STATUSES: readonly string[] = Object.values(STORED_STATUSES).flat()

/** The rows that have one status of a filter. */
export interface StatusRule {
  readonly stored: readonly string[]
  /** A further condition. */
  readonly sql?: string
}

/** What differs between jobs and runs. */
export interface WorkKind {
  readonly isRun: boolean
  readonly statuses: Readonly<Record<string, StatusRule>>
  /** The stored statuses of a selection that names none. */
  readonly stored: readonly string[]
  readonly isRetainedSql: string
  readonly errorCodeSql: string
  /** Matches `job` by an array of IDs, with an index. The row `target` has its name, and perhaps its tenant. */
  hasIdSql(ids: string, target: string): string
  /** True if `hasIdSql` reads the tenant of `target`. */
  readonly isIdPerTenant: boolean
}

/** A text that can be an account or a part of an ID. `inPayloads` adds keys, unique keys and values in the input. */
export interface SearchText {
  readonly value: string
  readonly inPayloads: boolean
}

/** Selects the rows that match every field that is set. */
export interface Selection {
  readonly kind: WorkKind
  /** The condition on the row's bucket. */
  readonly bucketSql: string
  /** Values of the column `name`. */
  readonly names?: readonly string[] | undefined
  readonly ids?: readonly string[] | undefined
  /** Keys of `kind.statuses`. */
  readonly statuses?: readonly string[] | undefined
  /** Empty for the rows without a tenant. */
  readonly tenant?: string | undefined
  /** Selects the work of this user, and the work without a user. */
  readonly user?: string | undefined
  /** The tenant, or else the user, as in an override. */
  readonly account?: string | undefined
  readonly key?: string | undefined
  readonly uniqueKey?: string | undefined
  readonly text?: SearchText | undefined
  readonly hasStarted?: boolean | undefined
  readonly createdAfterMs?: number | undefined
  readonly createdBeforeMs?: number | undefined
  readonly endedAfterMs?: number | undefined
  readonly endedBeforeMs?: number | undefined
  readonly error?: string | undefined
  readonly errorCode?: string | undefined
  /** JSON text that the input must contain. */
  readonly input?: string | undefined
  /** A further condition on the row `job`. */
  readonly conditionSql?: ((bind: Bind) => string) | undefined
  /** The result of `breakerThresholds`. */
  readonly thresholds?: string | undefined
}

/** Returns the values of the column `status` that the selected rows can have. */
export function storedStatusesOf({ kind, statuses }: Selection): readonly string[] {
  if (statuses === undefined) return kind.stored
  return [...new Set(statuses.flatMap((status) => kind.statuses[status]?.stored ?? []))]
}

/** Returns the SQL for the hash that `toRow` stores for a unique key, with the name and the tenant of `target`. */
export function uniqueHashSql(bind: Bind, uniqueKey: string, target: string): string {
  const tenant = `coalesce(to_json(nullif(${target}.tenant, ''))::text, 'null')`
  const key = bind(JSON.stringify(uniqueKey))
  const hashed = `format('[[%s,%s,%s],%s]', to_json(${target}.name), ${tenant}, ${tenant}, ${key})`
  return `translate(encode(sha256(convert_to(${hashed}, 'UTF8')), 'base64'), '+/=', '-_')`
}

/** Matches the row `job` by a unique key. */
export const hasUniqueKeySql = (bind: Bind, uniqueKey: string, target: string): string =>
  hasHashSql('job.unique_key', uniqueHashSql(bind, uniqueKey, target))

/**
 * Converts stored JSON text to `jsonb`, which has neither NUL nor lone surrogates (stored-json-gets-no-operators in
 * `stored-json.ts`). Each becomes U+0001 followed by its four digits, and so does U+0001 itself, so distinct strings
 * stay distinct. Escaped backslashes are rewritten first, because the `u` after one does not begin an escape. The
 * enclosing array keeps a scalar from matching an array that contains it.
 */
const comparableSql = (text: string): string =>
  String.raw`('[' || regexp_replace(
    replace(${text}, repeat(chr(92), 2), chr(92) || 'u005c'),
    E'\\\\u(000[01]|[dD][89a-fA-F]..)', E'\\\\u0001\\1', 'g'
  ) || ']')::jsonb`

/** The SQL for `qualifyId`, with the tenant of the row `target`. */
export const qualifiedIdSql = (target: string, id: string): string => `(case
  when ${target}.tenant = '' and not starts_with(${id}, '@') then ${id}
  else '@' || replace(replace(${target}.tenant, '%', '%25'), '/', '%2F') || '/' || ${id}
end)`

/** The characters that `stored-json.ts` writes as escapes, to mark a `Date` or a `Temporal` value. */
const TIME_MARKS = ['-', ':', 'P', 'T', 'Z']

/** An escape that follows a backslash is part of the application's own text. */
const UNMARKED_INPUT_SQL = TIME_MARKS.reduce(
  (text, mark) =>
    String.raw`regexp_replace(${text}, '(?<!\\)\\u00${mark.charCodeAt(0).toString(16)}', '${mark}', 'g')`,
  'left(input::text, 400)',
)

const PREVIEW_CHARS = 200

/**
 * The beginning of the input's JSON text, or what `decryptPreview` needs to find it. It is null for a large input,
 * which would have to be read in full.
 */
export const INPUT_PREVIEW_SQL: string = `(case
  when pg_column_size(input) >= 20000 then null
  when ${isCiphertextSql('input::text')} then concat_ws(chr(10), input::text, ${SHARED_ID_SQL})
  else left(${UNMARKED_INPUT_SQL}, ${PREVIEW_CHARS})
end)`

/** Returns the preview for a result of `INPUT_PREVIEW_SQL`, or null if its input cannot be decrypted. */
export function decryptPreview(place: Place, selected: string | null): string | null {
  if (selected === null || !isCiphertext(selected)) return selected
  const [input = '', ...sharedId] = selected.split('\n')
  try {
    return withoutMarks(decrypt(place, 'input', input, sharedId.join('\n'))).slice(0, PREVIEW_CHARS)
  } catch (error) {
    if (isUnreadable(error)) return null
    throw error
  }
}

/** A shorter text would be a part of many IDs by chance. */
const ID_PART_CHARS_MIN = 8

function hasTextSql(bind: Bind, { value, inPayloads }: SearchText): string {
  const text = bind(value)
  const conditions = [`account = ${text}`]
  if (value.length >= ID_PART_CHARS_MIN)
    conditions.push(`strpos(coalesce(run_id, job.id::text), ${text}) > 0`)
  if (inPayloads)
    conditions.push(
      `job.key = ${text}`,
      `job.unique_key is not null and ${hasUniqueKeySql(bind, value, 'job')}`,
      `input::text ~* ${bind(toInputPattern(value))} and not ${isCiphertextSql('input::text')}`,
    )
  return `(${conditions.join(' or ')})`
}

/** Returns a regular expression that finds a text in stored JSON, but not within a word: `c1` is not in `c12`. */
function toInputPattern(value: string): string {
  const escaped = JSON.stringify(value)
    .slice(1, -1)
    .replaceAll(/[$()*+.?[\\\]^{|}]/g, String.raw`\$&`)
  // These characters can be the marks of `stored-json.ts`.
  const marked = escaped.replaceAll(
    /(?<=\d)T(?=\d)|[\dZ]$|[-:P]/g,
    (character) => `(?:${character}|\\\\u00${character.charCodeAt(0).toString(16)})`,
  )
  const start = /^[a-z\d]/i.test(value) ? String.raw`(?:^|[^a-z0-9]|\\[nrt])` : ''
  const end = /[a-z\d]$/i.test(value) ? String.raw`(?:$|[^a-z0-9\\]|\\(?:[^u]|u00[^3]))` : ''
  return start + marked + end
}

/** Returns the condition that is true if the row `job` has one of the selected statuses. */
export function hasStatusSql({ kind, statuses }: Pick<Selection, 'kind' | 'statuses'>): string {
  const rules = statuses?.flatMap((status) => kind.statuses[status] ?? []) ?? [kind]
  const each = rules.map(
    (rule: StatusRule) => `job.status in ('${rule.stored.join("', '")}') and ${rule.sql ?? 'true'}`,
  )
  return `(${each.join(' or ') || 'false'})`
}

/** Returns the conditions on the time of creation, which an index can apply. */
export function createdSql(bind: Bind, { createdAfterMs, createdBeforeMs }: Selection): string[] {
  return [
    createdAfterMs !== undefined && `enqueued_at >= ${atMs(bind(createdAfterMs))}`,
    createdBeforeMs !== undefined && `enqueued_at < ${atMs(bind(createdBeforeMs))}`,
  ].filter((each) => each !== false)
}

/** Returns the condition that is true for a selected row `job`. The most expensive parts come last. */
export function matchesSql(bind: Bind, selection: Selection): string {
  const { kind, names, ids, tenant, account, key, uniqueKey, hasStarted, input } = selection
  const { endedAfterMs, endedBeforeMs, error, errorCode, user } = selection
  const conditions = [
    `run_id is ${kind.isRun ? 'not null' : 'null'}`,
    names !== undefined && `job.name = any(${listSql(bind, names)})`,
    tenant !== undefined && `job.tenant = ${bind(tenant)}`,
    account !== undefined && `account = ${bind(account)}`,
    user !== undefined && `(${STARTER_SQL} <> ${bind(user)}) is not true`,
    key !== undefined && `job.key = ${bind(key)}`,
    ids !== undefined && kind.hasIdSql(listSql(bind, ids), 'job'),
    hasStarted !== undefined && `${STARTED_AT_SQL} is ${hasStarted ? 'not null' : 'null'}`,
    ...createdSql(bind, selection),
    endedAfterMs !== undefined && `${ENDED_AT_SQL} >= ${atMs(bind(endedAfterMs))}`,
    endedBeforeMs !== undefined && `${ENDED_AT_SQL} < ${atMs(bind(endedBeforeMs))}`,
    error !== undefined && `strpos(error, ${bind(error)}) > 0`,
    errorCode !== undefined && `${kind.errorCodeSql} = ${bind(errorCode)}`,
    uniqueKey !== undefined && hasUniqueKeySql(bind, uniqueKey, 'job'),
    hasStatusSql(selection),
    kind.isRetainedSql,
    selection.bucketSql,
    selection.conditionSql !== undefined && `(${selection.conditionSql(bind)}) is true`,
    selection.text !== undefined && hasTextSql(bind, selection.text),
    input !== undefined &&
      `${comparableSql('hf.searchable(input::text)')} @> (select ${comparableSql(bind(input))})`,
  ]
  return `((${conditions.filter((each) => each !== false).join('\n    and ')}) is true)`
}
