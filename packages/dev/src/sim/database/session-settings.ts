/**
 * Follows the settings that the simulator has to act on, from the statements that a session has run.
 * PostgreSQL cannot be asked, because the session may be waiting or may not have the backend.
 */
import { quoteLiteral, quoteName, toName } from './quote.ts'
import { rewriteSql } from './rewrite-sql.ts'
import { type InjectedError, LOCK_TIMEOUT, STATEMENT_TIMEOUT } from './sql-error.ts'
import type { Query } from './postgres.ts'

const MAY_CHANGE = /timeout|isolation|\breset\b|\bset_config\b/i
const SET = /(?:^|;)\s*set\s+(?:(local|session)\s+)?"?([\w.]+)"?\s*(?:=|to\b)\s*'?([^';]*)/gi
const SET_CONFIG =
  /\bset_config\s*\(\s*('[\w.]+'|\$\d+)(?:::\w+)?\s*,\s*('[^']*'|[^,]*)[^,]*,\s*([^\s)]+)/gi
const RESET = /^\s*reset\s+"?([\w.]+)/i
const RESETS = /^\s*(?:reset\b|set\b.*\bdefault\s*;?\s*$)/is
const CHARACTERISTICS = /^\s*set\s+session\s+characteristics\b.*\bisolation\s+level\s+([\w\s]+)/is
const SAVEPOINT = /^\s*(savepoint|rollback\s+(?:\w+\s+)?to(?:\s+savepoint)?)\s+"?(\w+)/i
const DURATION = /^\s*([\d.]+)\s*(us|ms|s|min|h|d|)\s*$/
const BEGIN = /\b(?:begin(?:\s+(?:work|transaction))?|start\s+transaction)\b/i

/** The settings that would start a real timer, or keep the simulator from seeing a wait. */
const SHIELDED_NAMES =
  '(?:statement|lock|deadlock|transaction|idle_session|idle_in_transaction_session)_timeout|log_lock_waits|log_min_messages|log_error_verbosity|lc_messages'
const SHIELDED_NAME = new RegExp(`^(?:${SHIELDED_NAMES})$`, 'i')
const HAS_SHIELDED_NAME = new RegExp(SHIELDED_NAMES, 'i')

/** The default of a database or a role starts no timer, because the simulator's own takes precedence. */
const SETS_DEFAULT = /^\s*alter\s+(?:database|role|user)\b/i

const DEFAULT_ISOLATION = 'default_transaction_isolation'

const MS_BY_UNIT: Readonly<Record<string, number>> = {
  us: 0.001,
  s: 1_000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}

/** Turns timeouts into custom settings. A real one would fire at a time that the seed does not control. */
export function withoutTimeouts(text: string): string {
  if (!HAS_SHIELDED_NAME.test(text) || SETS_DEFAULT.test(text)) return text
  return rewriteSql(text, (tokens, index) => {
    const name = tokens[index]?.replace(/^(["'])(.*)\1$/, '$2') ?? ''
    if (!SHIELDED_NAME.test(name)) return undefined
    const before = tokens.slice(tokens.lastIndexOf(';', index) + 1, index).join(' ')
    if (/\bset_config \($/i.test(before)) return `'simulated.${name}'`
    const isSetting =
      /\b(?:re)?set(?: local| session)?$/i.test(before) && !/\bupdate\b/i.test(before)
    return isSetting ? `simulated.${name}` : undefined
  })
}

const isShielded = (value: unknown): value is string =>
  typeof value === 'string' && SHIELDED_NAME.test(value)

/** Like `withoutTimeouts`, for a name that is passed to `set_config` as a parameter. */
export function withoutTimeoutParams(query: Query): Query {
  if (query.params?.some(isShielded) !== true || !/\bset_config\b/i.test(query.text)) return query
  return {
    ...query,
    params: query.params.map((each) => (isShielded(each) ? `simulated.${each}` : each)),
  }
}

/** Returns the SET statement for a value as a startup message or the catalog has it. */
export function buildSetSql(name: string, value: string): string {
  const values =
    name === 'search_path' ? value.split(',').map((each) => toName(each.trim())) : [value]
  const target = /^[\w.]+$/.test(name) ? name : quoteName(name)
  return `set ${target} to ${values.map(quoteLiteral).join(', ')}`
}

/** How long after its start a statement stops waiting, and the error that it then gets. */
export interface WaitLimit {
  readonly ms: number
  readonly error: InjectedError
}

/** `value` is `undefined` if the setting returns to its default. */
interface Change {
  readonly name: string
  readonly value: string | undefined
  readonly isLocal: boolean
}

/** The settings of one session. */
export class SessionSettings {
  /** Those of the database, the role and the startup message. */
  defaults: ReadonlyMap<string, string> = new Map()
  #committed: readonly Change[] = []
  #uncommitted: Change[] = []
  /** The number of uncommitted changes at each savepoint. */
  readonly #savepoints = new Map<string, number>()

  /** Records a statement that has succeeded. Returns the name of a timeout whose value it cannot read. */
  record(query: Query): string | undefined {
    const [, verb, name = ''] = SAVEPOINT.exec(query.text) ?? []
    if (verb?.toLowerCase() === 'savepoint')
      this.#savepoints.set(name.toLowerCase(), this.#uncommitted.length)
    else if (verb !== undefined)
      this.#uncommitted.splice(this.#savepoints.get(name.toLowerCase()) ?? Infinity)
    const changes = MAY_CHANGE.test(query.text) ? listChanges(query) : []
    this.#uncommitted.push(...changes)
    return changes.find(isUnreadableTimeout)?.name
  }

  endTransaction({ isCommitted }: { readonly isCommitted: boolean }): void {
    this.#savepoints.clear()
    if (this.#uncommitted.length === 0) return
    const kept = this.#uncommitted.splice(0).filter(({ isLocal }) => isCommitted && !isLocal)
    const isReplaced = ({ name }: Change): boolean => kept.some((each) => each.name === name)
    this.#committed = [...this.#committed.filter((each) => !isReplaced(each)), ...kept]
  }

  /**
   * Returns whichever of `statement_timeout` and `lock_timeout` ends a wait first. `lockAfterMs` is the
   * time from the start of the statement to that of its latest wait for a lock, if it waits for one.
   */
  findWaitLimit(lockAfterMs: number | undefined): WaitLimit | undefined {
    const lockMs = this.readMs('lock_timeout')
    return [
      { ms: this.readMs('statement_timeout'), error: STATEMENT_TIMEOUT },
      { ms: lockAfterMs === undefined ? 0 : lockMs && lockAfterMs + lockMs, error: LOCK_TIMEOUT },
    ]
      .filter(({ ms }) => ms > 0)
      .toSorted((a, b) => a.ms - b.ms)[0]
  }

  /** Returns the defaults to which a statement returns. PostgreSQL got them with SET, and would forget them. */
  findResetDefaults(text: string): ReadonlyMap<string, string> {
    const changes =
      this.defaults.size > 0 && RESETS.test(text) ? listChanges({ text, params: [] }) : []
    const isReset = (name: string): boolean =>
      changes.some(
        (each) => !each.isLocal && each.value === undefined && [name, 'all'].includes(each.name),
      )
    return new Map([...this.defaults].filter(([name]) => isReset(name.toLowerCase())))
  }

  /** Adds the default isolation level to a BEGIN statement, where the simulator looks for it. */
  withDefaultIsolation(query: Query): Query {
    if (/\bisolation\b/i.test(query.text)) return query
    const [level] = /^(?:serializable|repeatable\s+read)/i.exec(this.#read(DEFAULT_ISOLATION)) ?? []
    if (level === undefined) return query
    return { ...query, text: query.text.replace(BEGIN, `$& isolation level ${level}`) }
  }

  /** Returns a timeout, or 0 if there is none. */
  readMs(name: string): number {
    const [, amount = 0, unit = ''] = DURATION.exec(this.#read(name)) ?? []
    return Number(amount) * (MS_BY_UNIT[unit] ?? 1)
  }

  #read(name: string): string {
    const applies = (change: Change): boolean => change.name === name || change.name === 'all'
    const change = this.#uncommitted.findLast(applies) ?? this.#committed.findLast(applies)
    return change?.value ?? this.defaults.get(name) ?? ''
  }
}

function listChanges({ text, params = [] }: Query): readonly Change[] {
  const [, level] = CHARACTERISTICS.exec(text) ?? []
  if (level !== undefined) return [toChange(DEFAULT_ISOLATION, level, false)]
  const [, reset] = RESET.exec(text) ?? []
  if (reset !== undefined) return [toChange(reset, 'default', false)]
  const valueOf = (argument = ''): string =>
    argument.startsWith('$')
      ? String(params[Number.parseInt(argument.slice(1), 10) - 1])
      : argument.replaceAll(/'|::\w+/g, '')
  return [
    ...Array.from(text.matchAll(SET), ([, scope, name = '', value = '']) =>
      toChange(name, value, scope?.toLowerCase() === 'local'),
    ),
    ...Array.from(text.matchAll(SET_CONFIG), ([, name, value, isLocal]) =>
      toChange(valueOf(name), valueOf(value), /^t/i.test(valueOf(isLocal))),
    ),
  ]
}

function isUnreadableTimeout({ name, value }: Change): boolean {
  const isTimeout = SHIELDED_NAME.test(name) && name.endsWith('_timeout')
  return isTimeout && value !== undefined && !DURATION.test(value)
}

function toChange(name: string, value: string, isLocal: boolean): Change {
  const isDefault = /^default\s*$/i.test(value)
  const plain = name.toLowerCase().replace(/^simulated\./, '')
  return { name: plain, value: isDefault ? undefined : value, isLocal }
}
