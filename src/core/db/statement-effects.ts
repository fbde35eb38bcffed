/**
 * Finds what a statement of the application can do, from its text.
 *
 * The text does not show what a function does. So each function that is not known to be harmless may change the
 * session, and `selectWritingFunction` asks the database whether it can write. `session-routines.ts` covers the
 * functions that the text does not name, such as triggers.
 */
import { tokensOf } from './migrations/sql-script.ts'
import { sanitizeSql } from './statement-span.ts'

/** A way to change a setting. */
export type SessionCommand = 'set' | 'reset' | 'set_config'

/** What a statement, or any statement of a script, can do. */
export interface StatementEffects {
  /** It may change rows or the schema, whatever its `calls` do. */
  readonly mayWrite: boolean
  /** The functions that it calls and that are not known to be harmless. A keyword or an alias can be among them. */
  readonly calls: readonly string[]
  /** It may leave something in its session, by itself or through a function that it calls. */
  readonly mayChangeSession: boolean
  /** The command with which it changes a setting beyond the end of its transaction, apart from the next two cases. */
  readonly sessionCommand: SessionCommand | undefined
  /** It runs RESET ROLE, which changes the session only if that has a role. */
  readonly resetsRole: boolean
  /** The indexes of the parameters that must be true for its calls of `set_config` to be local. */
  readonly localFlags: readonly number[]
  /** It listens, or creates a temporary object or a cursor that a commit keeps. */
  readonly holdsResource: boolean
  /** It takes an advisory lock for the session, which even a rollback keeps. */
  readonly holdsLock: boolean
}

/** The keywords that can precede a parenthesis, and the common functions that only read. */
const HARMLESS_CALLS = new RegExp(
  `^(?:${[
    'select|from|join|lateral|where|having|on|using|as|materialized|by|values|set|returning|conflict|limit|offset',
    'and|or|not|in|any|all|some|exists|between|like|ilike|case|when|then|else|distinct|union|except|intersect',
    'over|filter|group|row|array|cast|extract|coalesce|nullif|greatest|least|numeric|decimal|varchar|char|timestamp',
    'count|sum|min|max|avg|bool_and|bool_or|row_number|rank|abs|round|floor|ceil|random|unnest|generate_series',
    'lower|upper|length|trim|substring|concat|format|replace|string_agg|md5|hashtext|encode|decode|cardinality',
    'now|clock_timestamp|date_trunc|make_interval|gen_random_uuid|uuidv7|nextval|current_setting|current_database',
    'version|current_schemas?|format_type|set_config|row_to_json|dense_rank|lag|lead|power|sqrt|mod|trunc|age|timezone',
    'left|right|position|split_part|starts_with|concat_ws|char_length|date|date_part|similarity|[a-z]+to_tsquery',
    'to_(?:jsonb?|char|date|number|timestamp|reg[a-z]+|tsvector|tsquery)|(?:jsonb?|array|regexp|ts|st|pg)_[a-z_]+',
  ].join('|')})$`,
)

/** Matches a name before a parenthesis, unless it names a table or an alias whose columns follow. */
const CALL =
  /(?<!\b(?:into|as|with|recursive) |[\w$."\P{ASCII}])((?:[\w$.\P{ASCII}]|"[^"]*")+) ?\((?![^()]*\) as ?\()/gu

/** Matches a name without its schema. The first group is the content of a quoted one. */
const LAST_NAME = /"((?:[^"]|"")*)"$|[^."]*$/

/**
 * Selects a function that can write and has one of the names in $1. PostgreSQL lets only a volatile function write. Of
 * its own, which have the lower numbers, only those for sequences and large objects do.
 */
const SELECT_WRITING_FUNCTION = `
  select proname::text as name
  from pg_catalog.pg_proc
  where proname = any($1::name[])
    and provolatile = 'v'
    and (oid >= 16384 or proname ~ '^(setval|lowrite|lo_(creat|from|import|export|put|truncate|unlink))')
  limit 1`

const ROWS = /^[( ]*(?:select|with|values|table|insert|update|delete|merge|explain|declare)\b/
const RUNS_CODE = /^(?:call|do|execute)\b/
const WRITES =
  /^(?:truncate|create|alter|drop|refresh|copy [^(].* from)\b|\b(?:into|delete from|(?<!for |key |")update)\b/
const SETS = /^set (?!local |transaction |constraints )/
const RESETS = /^reset (?!role$)/
const HOLDS =
  /^(?:listen |declare .*\bwith hold\b)|\b(?:(?:create|replace|into|local|global) temp(?:orary)?|pg_temp)\b(?!.* on commit drop\b)/
const LOCKS = /\bpg_(?:try_)?advisory_lock/

/** Matches a quoted `true` as the last argument of a call, which `sanitizeSql` would hide. */
const QUOTED_TRUE = /(?<=,\s*)'(?:t|true|on|y|yes|1)'(?=\s*(?:::\s*bool(?:ean)?\s*)?\))/gi

/** Matches a last argument that is `true`, or a parameter whose number is the first group. */
const LOCAL_FLAG = /(?:,|\bis_local ?=>) ?(?:true|\$(\d+))(?: ?:: ?bool(?:ean)?)? ?$/

/** Separates statements, which in PL/pgSQL can also follow a keyword. */
const SEPARATOR = / ?; ?|(?<=\b(?:begin|then|else|loop)) (?=(?:set|reset|listen) )/

/** Matches a string. Its content is the second group if it has dollar quotes, and otherwise the third. */
const STRING = /^(\$[^$]*\$)(.*)\1$|^e?'(.*)'$/is

/** Matches the tokens before a string that is run as code. The group is the variable to which it is first assigned. */
const BEFORE_CODE =
  /(?:^| )(?:do(?: language \S+)?|execute|(\w+)(?: text)? : ?=)(?: format)?(?: \()?$/

/** Longer texts usually contain their values, and do not repeat. */
const CACHED_CHARS_MAX = 10_000
const CACHED_MAX = 1_000

const cache = new Map<string, StatementEffects>()

/** Returns what a statement or a script can do. */
export function effectsOf(text: string): StatementEffects {
  const known = cache.get(text)
  if (known !== undefined) return known
  const effects = analyze(text)
  if (cache.size >= CACHED_MAX) cache.clear()
  if (text.length <= CACHED_CHARS_MAX) cache.set(text, effects)
  return effects
}

/** Returns a query for the `name` of one of the `calls` that can write. It has no row if all of them only read. */
export function selectWritingFunction(calls: readonly string[]): {
  readonly text: string
  readonly values: readonly unknown[]
} {
  return { text: SELECT_WRITING_FUNCTION, values: [calls] }
}

function analyze(text: string): StatementEffects {
  const statements = listStatements(text)
  const calls = [...new Set(statements.flatMap(listUnknownCalls))]
  const runsCode = statements.some((each) => RUNS_CODE.test(each))
  const flags = statements.flatMap(listLocalFlags)
  const localFlags = flags.filter((each) => typeof each === 'number')
  const sessionCommand = findSessionCommand(statements, flags)
  const resetsRole = statements.includes('reset role')
  const setsSession = sessionCommand !== undefined || resetsRole || localFlags.length > 0
  const holdsResource = statements.some((each) => HOLDS.test(each))
  const holdsLock = statements.some((each) => LOCKS.test(each))
  return {
    mayWrite: runsCode || statements.some((each) => WRITES.test(each)),
    calls,
    mayChangeSession: runsCode || calls.length > 0 || setsSession || holdsResource || holdsLock,
    sessionCommand,
    resetsRole,
    localFlags,
    holdsResource,
    holdsLock,
  }
}

/** Returns the statements without their literals, followed by those that a DO block contains or executes. */
function listStatements(text: string, isInBlock = false): readonly string[] {
  const sanitized = foldCase(sanitizeSql(text.replaceAll(QUOTED_TRUE, 'true'), Infinity))
  const statements = sanitized.split(SEPARATOR)
  if (!isInBlock && !statements.some((each) => /^do\b/.test(each))) return statements
  const tokens: string[] = []
  // A doubled quote splits a string into two tokens.
  for (const { token, offset } of tokensOf(text))
    tokens.push(token[0] === "'" && text[offset - 1] === "'" ? `${tokens.pop()}${token}` : token)
  const nested = tokens.flatMap((token, index) => {
    const string = STRING.exec(token)
    if (string === null) return []
    const before = tokens
      .slice(Math.max(0, index - 6), index)
      .join(' ')
      .toLowerCase()
    const [use, variable] = BEFORE_CODE.exec(before) ?? []
    if (use === undefined) return []
    if (variable !== undefined && !new RegExp(`\\bexecute ${variable}\\b`).test(sanitized))
      return []
    return listStatements(string[2] ?? string[3]?.replaceAll(/['\\]'/g, "'") ?? '', true)
  })
  return [...statements, ...nested]
}

/** PostgreSQL folds only ASCII letters, and only outside of quotes. */
function foldCase(text: string): string {
  return text.replaceAll(/"[^"]*"|[A-Z]+/g, (part) => (part[0] === '"' ? part : part.toLowerCase()))
}

function listUnknownCalls(statement: string): readonly string[] {
  if (!ROWS.test(statement)) return []
  return Array.from(statement.matchAll(CALL), ([, name = '']) => name)
    .filter((name) => !HARMLESS_CALLS.test(name.replace(/^pg_catalog\./, '')))
    .map((name) => {
      const [plain = '', quoted] = LAST_NAME.exec(name) ?? []
      return quoted?.replaceAll('""', '"') ?? plain
    })
}

function findSessionCommand(
  statements: readonly string[],
  flags: readonly (boolean | number)[],
): SessionCommand | undefined {
  if (statements.some((each) => SETS.test(each))) return 'set'
  if (statements.some((each) => RESETS.test(each))) return 'reset'
  return flags.includes(false) ? 'set_config' : undefined
}

/** Returns, for each call of `set_config`, whether it is local, or the index of the parameter that says so. */
function listLocalFlags(statement: string): readonly (boolean | number)[] {
  return Array.from(statement.matchAll(/\bset_config"? ?\(/g), (call) => {
    const flag = LOCAL_FLAG.exec(argumentsAt(statement, call.index + call[0].length))
    return flag?.[1] === undefined ? flag !== null : Number(flag[1]) - 1
  })
}

/** Returns the text from `start` to the parenthesis that closes the one before it. */
function argumentsAt(statement: string, start: number): string {
  let depth = 1
  for (const { 0: mark, index } of statement.slice(start).matchAll(/[()]/g)) {
    depth += mark === '(' ? 1 : -1
    if (depth === 0) return statement.slice(start, start + index)
  }
  return ''
}
