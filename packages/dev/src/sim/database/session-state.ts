/**
 * Saves and restores each session's settings and advisory locks on the shared backend.
 *
 * PGlite has one backend session, which all simulated connections share. On each switch, the
 * outgoing session's state is saved and the incoming session's state is restored. Saved locks are
 * held by a prepared transaction, so PostgreSQL denies them to other sessions.
 *
 * Invariants:
 *   settings-stay-in-their-session: No statement sees a setting that another session has SET.
 *   session-locks-are-exclusive: No session can acquire another session's lock until it is unlocked or that session
 *     ends.
 *
 * Limitations: a lock that was acquired twice is released by a single unlock. Temporary tables are
 * shared by all sessions.
 */
import type { QueryRunner } from './execute.ts'
import { classifyStatement } from './classify-statement.ts'
import { SUPERUSER } from './roles.ts'
import type { SessionState, TransactionState } from './transaction-state.ts'
import type { Query } from './postgres.ts'

/**
 * The maximum number of sessions that hold advisory locks at once. Each may use a
 * `max_prepared_transactions` slot.
 */
export const LOCK_HOLDERS_MAX = 4

/** Matches the name of the setting in SET, RESET or the first argument of `set_config`. */
const SETTING_NAME = /^\s*(?:re)?set\s+(?:session\s+)?([\w."]+)|\bset_config\s*\(\s*('[^']*')?/i

// PGlite starts without a login, so RESET SESSION AUTHORIZATION has nothing to return to.
const RESET = `set session authorization ${SUPERUSER}; reset role; reset all`
const NAME = 'application_name'
const UNLOCK = 'select pg_advisory_unlock_all()'

const LOCKS = `
  select classid::int8::text as space, objid::int8::text as id, objsubid::int as kind, mode
  from pg_locks where pid = pg_backend_pid() and locktype = 'advisory'
  order by classid, objid, objsubid, mode`

/** Tracks which session's state is on the backend, and switches between sessions. */
export class SessionStateSwitcher {
  readonly #run: QueryRunner
  #current: TransactionState | undefined
  readonly #lockHolders = new Set<TransactionState>()
  #gidCount = 0
  /** The statement that has named the last session. It stays in effect, because the next one usually has that name. */
  #lastName: Query | undefined

  constructor(run: QueryRunner) {
    this.#run = run
  }

  /** True if any session may hold session-level locks. */
  get hasLockHolders(): boolean {
    return this.#lockHolders.size > 0
  }

  /** Returns true if this session would exceed `LOCK_HOLDERS_MAX` by acquiring a lock. */
  isFullFor(transaction: TransactionState): boolean {
    return this.#lockHolders.size >= LOCK_HOLDERS_MAX && !this.#lockHolders.has(transaction)
  }

  /** Switches to a session, or to none. Call it while no transaction is open. */
  switchTo(transaction: TransactionState | undefined): void {
    if (this.#current === transaction) return
    if (this.#current !== undefined) this.#save(this.#current)
    this.#current = transaction
    if (transaction !== undefined) this.#restore(transaction.sessionState)
  }

  /**
   * Records an executed statement. Settings changed in a transaction are recorded when it commits.
   */
  record(transaction: TransactionState, query: Query, isInTransaction: boolean): void {
    const { usesSessionLock, ends, commitsNothing } = classifyStatement(query.text)
    if (usesSessionLock) this.#lockHolders.add(transaction)
    if (isInTransaction || (ends && commitsNothing)) return
    const { settings } = transaction.sessionState
    const executed =
      transaction.state === 'none' ? [query] : transaction.log.map((entry) => entry.query)
    for (const each of executed.filter(isSetting).flatMap(extractSettings)) {
      const name = parseSettingName(each)
      settings.delete(name)
      settings.set(name, each)
    }
  }

  /**
   * Ends a session that has no open transaction. Returns the identifiers of the prepared
   * transactions that hold its locks.
   */
  end(transaction: TransactionState): readonly string[] {
    if (this.#current === transaction) this.switchTo(undefined)
    this.#lockHolders.delete(transaction)
    const { savedLocks } = transaction.sessionState
    return savedLocks === undefined ? [] : [savedLocks.gid]
  }

  /** Discards all session state after the database has been restored from a snapshot. */
  reset(): void {
    this.#script(RESET)
    this.#script(UNLOCK)
    this.#current = undefined
    this.#lastName = undefined
    this.#lockHolders.clear()
  }

  #save(transaction: TransactionState): void {
    const { settings } = transaction.sessionState
    // ROLLBACK reverts a transaction's settings, but PREPARE TRANSACTION does not.
    const hasOthers =
      settings.size > (settings.has(NAME) ? 1 : 0) ||
      transaction.log.some(({ query }) => isSetting(query))
    if (hasOthers) this.#script(RESET)
    else this.#lastName = settings.get(NAME)
    if (!this.#lockHolders.has(transaction)) return
    const locks = this.#run({ text: LOCKS, params: [] }).rows.map(formatLockCall)
    if (locks.length === 0) return void this.#lockHolders.delete(transaction)
    const gid = `hf_locks_${++this.#gidCount}`
    this.#script(UNLOCK)
    this.#script(`begin; ${buildLockSql(locks, 'xact_')}; prepare transaction '${gid}'`)
    transaction.sessionState.savedLocks = { locks, gid }
  }

  #restore(sessionState: SessionState): void {
    const { settings, savedLocks } = sessionState
    // The locks come first, because the session's role may not end the transaction that holds them.
    if (savedLocks !== undefined) {
      this.#script(`rollback prepared '${savedLocks.gid}'`)
      this.#script(buildLockSql(savedLocks.locks, ''))
      sessionState.savedLocks = undefined
    }
    const name = settings.get(NAME)
    const isNamed = JSON.stringify(name) === JSON.stringify(this.#lastName)
    if (!isNamed && name === undefined) this.#script(`reset ${NAME}`)
    this.#lastName = undefined
    for (const query of settings.values()) if (query !== name || !isNamed) this.#run(query)
  }

  #script(text: string): void {
    this.#run({ text, params: undefined })
  }
}

/** Matches the SET and RESET statements at the start of a script. */
const LEADING_SETTINGS = /^(?:\s*(?:re)?set\b[^;]*;)+/i

/**
 * Returns the part of a query that can be replayed to restore settings. For a script, that is only
 * its leading settings.
 */
function extractSettings(query: Query): readonly Query[] {
  if (!classifyStatement(query.text).isScript) return [query]
  const [text] = LEADING_SETTINGS.exec(query.text) ?? []
  return text === undefined ? [] : [{ text, params: undefined }]
}

const isSetting = ({ text }: Query): boolean => classifyStatement(text).changesSettings

function parseSettingName({ text, params = [] }: Query): string {
  const [, name, literal] = SETTING_NAME.exec(text) ?? []
  return (name ?? literal ?? String(params[0])).toLowerCase()
}

/** Formats the end of the function call that acquires a lock, such as `_shared(1, 2)`. */
function formatLockCall({ space, id, kind, mode }: Record<string, unknown>): string {
  const [high, low] = [BigInt(String(space)), BigInt(String(id))]
  // The key is one signed 64-bit integer or two signed 32-bit integers, but `pg_locks` shows
  // unsigned halves.
  const key =
    kind === 1
      ? BigInt.asIntN(64, (high << 32n) | low)
      : `${BigInt.asIntN(32, high)}, ${BigInt.asIntN(32, low)}`
  return `${mode === 'ShareLock' ? '_shared' : ''}(${key})`
}

function buildLockSql(locks: readonly string[], scope: 'xact_' | ''): string {
  return `select ${locks.map((lock) => `pg_advisory_${scope}lock${lock}`).join()}`
}
