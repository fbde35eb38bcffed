/**
 * Finds out what a new connection leads to, and which settings its transactions need (ADR 0051).
 *
 * A pooler gives its client a process ID of its own making, so a connection is direct only if that
 * ID is the server's. Every pooler is treated as if it were in transaction mode, which is also
 * correct in session mode.
 *
 * Invariants:
 *   S1. Behind a pooler, Holdfast keeps no state on the server between transactions: no setting,
 *       prepared statement, LISTEN or lock.
 *   S2. On a direct connection with the server's usual defaults, nothing is added to a statement.
 */
import { escapeLiteral } from 'pg'
import { SERVICE_SCHEMA_SQL, type Statement } from '../../db/index.ts'
import { assert, HoldfastError } from '../../base/errors/index.ts'

/** What is known about an open connection. */
export interface Session {
  readonly isPooled: boolean
  /** The schema of Holdfast's tables. */
  readonly schema: string
  /** The statements that every transaction begins with. If set, no statement runs outside one. */
  readonly settings: string | undefined
}

/** Settings by name, in the order in which they are applied. */
export type Settings = readonly (readonly [name: string, value: string])[]

/** The result of `INSPECT_SESSION`. */
export interface SessionRow {
  readonly pid: number
  readonly schema: string
  readonly hasUsualDefaults: boolean
}

/** Selects a `SessionRow`. */
export const INSPECT_SESSION: string = `
  select pg_backend_pid() as pid, ${SERVICE_SCHEMA_SQL} as schema,
    current_setting('DateStyle') like 'ISO%' and current_setting('extra_float_digits')::int > 0
      and current_setting('default_transaction_isolation') = 'read committed' as "hasUsualDefaults"`

/** Other output formats lose digits, or are unknown to `pg`. */
const OUTPUT_SETTINGS: Settings = [
  ['DateStyle', 'ISO'],
  ['extra_float_digits', '1'],
]

/** Returns the statements that apply settings until the transaction ends. */
export function toLocalSettings(settings: Settings): string {
  // Unlike `set_config`, SET takes no snapshot. SET would quote a list or a schema in upper case.
  const toStatement = ([name, value]: Settings[number]): string =>
    /^\w+$/.test(name) && /^\w+$/.test(value) && !(name === 'search_path' && /[A-Z]/.test(value))
      ? `set local ${name} = '${value}'`
      : `select set_config(${escapeLiteral(name)}, ${escapeLiteral(value)}, true)`
  return settings.map(toStatement).join('; ')
}

/**
 * Describes a session. `requested` are the settings of the URL, which a pooler rejects or silently
 * drops at startup.
 */
export function describeSession(
  row: SessionRow | undefined,
  isPooled: boolean,
  requested: Settings,
): Session {
  assert(row !== undefined, 'a select without a table must return one row')
  const settings = [...requested, ...(row.hasUsualDefaults ? [] : OUTPUT_SETTINGS)]
  return {
    isPooled,
    schema: row.schema,
    settings: settings.length === 0 ? undefined : toLocalSettings(settings),
  }
}

/**
 * Parses the `options` parameter: `-c name=value` or `--name=value`, separated by spaces that are
 * not escaped with a backslash.
 *
 * @throws HF_CONFIG_INVALID (effect none) for any other switch, and for a role.
 */
export function parseOptions(options: string): Settings {
  const words = (options.match(/(?:\\.|[^\s\\])+/gs) ?? []).filter((word) => word !== '-c')
  return words.map((word) => {
    const [, name, value] = /^(?:-c|--)?(\w[\w.-]*)=(.*)$/s.exec(word) ?? []
    if (name?.toLowerCase() === 'role') throw roleOptionError()
    if (name !== undefined && value !== undefined)
      return [name.replaceAll('-', '_'), value.replaceAll(/\\(.)/gs, '$1')]
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: "behind a connection pooler, the URL's `options` can only contain settings",
      fix: 'Write each one as `-c name=value`.',
    })
  })
}

/** Tenancy, fences and migrations reset the role, which would select the login role instead. */
function roleOptionError(): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: "behind a connection pooler, the URL's `options` cannot set the role",
    fix: 'Make it the default of the login role instead: ALTER ROLE <login> SET role = <role>',
  })
}

const BEGIN = /^begin\b[^;]*/

/**
 * Returns the statements to send on a connection that has no open transaction, and whether BEGIN and
 * COMMIT were added around them. `pg` ends each statement with a Sync message, which would commit it.
 */
export function startTransaction(
  statements: readonly Statement[],
  settings: string | undefined,
): { readonly all: readonly Statement[]; readonly isWrapped: boolean } {
  const [first, ...rest] = statements
  if (first === undefined) return { all: statements, isWrapped: false }
  if (BEGIN.test(first.text)) {
    if (settings === undefined) return { all: statements, isWrapped: false }
    // The transaction's own timeouts follow, and replace these.
    const text = first.text.replace(BEGIN, (begin) => `${begin}; ${settings}`)
    return { all: [{ text }, ...rest], isWrapped: false }
  }
  if (rest.length === 0 && (settings === undefined || first.isStandalone === true))
    return { all: statements, isWrapped: false }
  const text =
    settings === undefined ? 'begin' : `begin isolation level read committed; ${settings}`
  return { all: [{ text }, ...statements, { text: 'commit' }], isWrapped: true }
}
