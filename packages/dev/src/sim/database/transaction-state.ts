/**
 * The state of one session's transaction, including the statement log that is replayed to resume
 * it.
 *
 * Invariants:
 *   log-reproduces-the-transaction: Replaying `log` in order, against the data that was committed at suspension,
 *     reproduces the transaction. A statement that cannot guarantee this sets `keepsBackend`.
 *   diverging-replay-is-detected: After other commits, a replay either has the same effect or returns a different
 *     result. The exception is a transaction that `isUnsafeToReplay`, whose later reads are therefore logged and
 *     compared too.
 */
import { type Rows, fnv1aString } from 'holdfast/internal'
import type { Postgres, Query, WireResult } from './postgres.ts'
import type { StatementInfo } from './classify-statement.ts'

/** The result of a statement, in the form that `pg` returns. */
export type QueryResult = Rows<Record<string, unknown>>

/** The time and the random stream that a statement sees. Each defaults to the current one. */
export interface StatementContext {
  readonly atUs?: number | undefined
  readonly randomStream?: number | undefined
}

/** An entry in the statement log. */
export interface LoggedStatement {
  readonly query: Query
  readonly context: StatementContext
  /** The hash that the result must have on replay. It is absent if the result does not matter. */
  readonly resultHash?: string
  /** True if the statement can write only through a function, so it may be a plain read. */
  readonly isCall?: boolean
  /** True if the statement must fail on replay. */
  readonly fails?: boolean
}

/** The result of a successful statement, and how it ran. */
export interface CompletedStatement {
  readonly result: QueryResult
  readonly context: StatementContext
  /** True if the statement does not write directly but calls a function that may write. */
  readonly isCall: boolean
}

/** A statement that aborts the transaction, because the savepoint does not exist. */
export const ABORT_QUERY: Query = { text: 'release savepoint hf_wait', params: undefined }

/** The settings and advisory locks that a session keeps between transactions. */
export class SessionState {
  /** The statement that last changed each setting, by setting name, with the most recent last. */
  readonly settings: Map<string, Query> = new Map()
  /**
   * The locks saved while another session has the backend, and the prepared transaction that holds
   * them.
   */
  savedLocks: { readonly locks: readonly string[]; readonly gid: string } | undefined
}

/** The next value of each sequence. */
export type SequenceValues = readonly Readonly<Record<string, unknown>>[]

/** One session's transaction, as tracked by the interleaver. */
export class TransactionState {
  readonly log: LoggedStatement[] = []
  state: 'none' | 'open' | 'suspended' = 'none'
  beganAtUs = 0
  /** True if the client is a program with its own driver. */
  isUserManaged = false
  /** True while its statement waits in `pg_sleep`. */
  isSleeping = false
  /** True once a resume has failed and the session cannot continue. */
  isLost = false
  /** The state that outlives each transaction. */
  readonly sessionState: SessionState = new SessionState()
  /** The time of the last statement. */
  activeAtUs = 0
  /** True once it has run a statement that cannot be prepared or replayed. */
  keepsBackend = false
  /**
   * True once it has run a statement whose effect could change on replay without changing its
   * result.
   */
  isUnsafeToReplay = false
  isSerializable = false
  /** True once it holds a lock that others may have to wait for. */
  hasWritten = false
  /** True if it may be suspended now even though it has written. This happens at most once. */
  yieldsAfterWrite = false
  wasPrepared = false
  /** True after a statement has failed, until the transaction ends or rolls back to a savepoint. */
  isFailed = false
  /** True if it has not written directly but has called functions that may have written. */
  hasUnconfirmedWrites = false
  isRepeatableRead = false
  /** True once it has run a statement that takes an MVCC snapshot. */
  hasSnapshot = false
  /** Its MVCC snapshot, saved when it is first suspended. */
  snapshot: string | undefined
  /** The sequence values before its first write. */
  sequenceValues: SequenceValues = []
  /** The identifier of its prepared transaction while it is suspended. */
  gid = ''
  /** True while its COMMIT is in progress. */
  isCommitting = false
  /**
   * True if it skipped waiting for commits in progress, so it must commit immediately after them.
   */
  followsPendingCommits = false
  /**
   * Set while an autocommit statement runs as an explicit transaction. Holds the statement's result
   * once there is one.
   */
  autocommit: { result?: QueryResult } | undefined

  /** Resets the state when the transaction ends. */
  clear(): void {
    this.log.length = 0
    this.state = 'none'
    this.isFailed = false
    this.isRepeatableRead = false
    this.isCommitting = false
    this.followsPendingCommits = false
    this.autocommit = undefined
    this.#clearEffects()
  }

  /** Records a successful statement, and logs it if a replay needs it. */
  record(query: Query, info: StatementInfo, { result, context, isCall }: CompletedStatement): void {
    if (info.rollsBackToSavepoint) this.#truncateLog(query)
    this.keepsBackend ||= info.keepsBackend
    if (info.rollsBackToSavepoint) return
    this.isSerializable ||= info.isSerializable
    if (info.writes && !info.claimsInboxKey) this.hasUnconfirmedWrites = false
    if (info.writes || isCall || (this.isUnsafeToReplay && info.takesSnapshot))
      this.log.push({ query, context, resultHash: hashResult(result), isCall: !info.writes })
    else if (info.isControl) this.log.push({ query, context: { atUs: this.beganAtUs } })
  }

  /** Records that the functions that it called did not write. */
  markReadOnly(): void {
    this.hasUnconfirmedWrites = false
    this.isUnsafeToReplay = false
    this.hasWritten = false
    const remaining = this.log.filter(({ isCall }) => !isCall)
    this.log.splice(0, Infinity, ...remaining)
  }

  /**
   * Records a failed statement. The log is discarded unless the transaction can roll back to a
   * savepoint.
   */
  markFailed(): void {
    this.isFailed = true
    const [begin] = this.log
    if (begin === undefined || this.hasSavepoint) return
    this.log.splice(1, Infinity, { query: ABORT_QUERY, context: {}, fails: true })
    this.#clearEffects()
  }

  /** True if the transaction has a savepoint. */
  get hasSavepoint(): boolean {
    return this.log.some(({ query }) =>
      splitStatements(query).some((part) => part.startsWith('savepoint ')),
    )
  }

  /** True if the transaction is open and would give up the backend to one that is committing. */
  get canYield(): boolean {
    const mustKeepBackend =
      this.keepsBackend || this.isUnsafeToReplay || this.isSerializable || this.isFailed
    return this.state !== 'none' && !mustKeepBackend
  }

  /** True if the application, rather than the framework, has set a savepoint. */
  get hasUserSavepoint(): boolean {
    return this.log.some(({ query }) =>
      splitStatements(query).some(
        (part) => part.startsWith('savepoint ') && !part.includes(' hf_'),
      ),
    )
  }

  #clearEffects(): void {
    this.keepsBackend = false
    this.isUnsafeToReplay = false
    this.isSerializable = false
    this.hasWritten = false
    this.yieldsAfterWrite = false
    this.wasPrepared = false
    this.hasUnconfirmedWrites = false
    this.hasSnapshot = false
    this.snapshot = undefined
    this.sequenceValues = []
  }

  /** Removes the statements after a savepoint from the log. */
  #truncateLog({ text }: Query): void {
    this.isFailed = false
    const [, name = ''] = /\bto\s+(?:savepoint\s+)?([^\s;]+)/i.exec(text) ?? []
    const savepointIndex = this.log.findLastIndex(({ query }) =>
      splitStatements(query).includes(`savepoint ${name.toLowerCase()}`),
    )
    if (savepointIndex < 0) this.keepsBackend = true
    else this.log.length = savepointIndex + 1
  }
}

/**
 * Splits control statements that were sent together, such as `begin; set local lock_timeout = 5;
 * savepoint a`.
 */
function splitStatements({ text }: Query): readonly string[] {
  return text.split(';').map((part) => part.trim().toLowerCase())
}

/** Runs a query or script. A script returns no rows. */
export function runQuery(postgres: Postgres, { text, params, shape }: Query): QueryResult {
  if (params !== undefined) return postgres.query(text, params, shape)
  postgres.script(text)
  return { rows: [], rowCount: 0 }
}

/** Returns the result of a query whose shape is a `WireRequest`. */
export function toWireResult(result: Rows<unknown>): WireResult {
  // The shape of a query determines the type of its rows.
  return result as WireResult
}

/** Returns the row count and a short hash of the rows. */
export function hashResult({ rows, rowCount }: QueryResult): string {
  return `${rowCount} ${hashRows(rows)}`
}

/** Returns a short hash of the rows. Collisions are possible but unlikely. */
export function hashRows(rows: readonly unknown[]): string {
  if (rows.length === 0) return ''
  return fnv1aString(JSON.stringify(rows)).toString(16).padStart(8, '0')
}
