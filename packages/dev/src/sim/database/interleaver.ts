/**
 * The interleaver, which multiplexes many sessions onto PGlite's single backend and interleaves
 * their transactions as their isolation levels allow.
 *
 * A transaction can be suspended so that others can run. It is resumed at its next statement by
 * running BEGIN with the original clock and replaying its statement log. Lost updates happen in
 * this gap between a handler's reads and its writes.
 *
 * A transaction that has only read, or claimed an inbox key, holds nothing that others could
 * notice, so it is suspended with ROLLBACK. One that has written is suspended with PREPARE
 * TRANSACTION, so PostgreSQL keeps its locks. A transaction that needs one of those locks waits, as
 * it would on a real server, and is suspended too. The locks protect the written rows, so a replay
 * with the same clock, randomness and sequence values normally has the same effect. If a replayed
 * statement returns a different result, the client gets a deadlock error and the work of other
 * transactions remains valid.
 *
 * Replaying writes costs milliseconds, so most transactions keep the backend once they write. An
 * idle owner is suspended anyway, because its client may be waiting for a session that needs the
 * backend.
 *
 * Invariants:
 *   writers-are-suspended-once: A transaction that has written is suspended at most once, unless it waits for a lock or
 *     has been idle for `IDLE_US`.
 *   interleavings-are-realistic: PostgreSQL could produce every interleaving. A REPEATABLE READ transaction resumes
 *     with its original snapshot (`mvcc-snapshots.ts`). A transaction that is SERIALIZABLE or unsafe to replay (a write
 *     with a subquery, or a routine that reads) is suspended in only two cases. If it is idle, no other transaction may
 *     write until it resumes. If it waits for a lock, every result since the unsafe statement must be the same on
 *     replay.
 *   now-is-constant-per-transaction: `now()` is constant within a transaction, however often it is suspended.
 *   unpreparable-transactions-keep-the-backend: A transaction that PostgreSQL cannot prepare (unsatisfied deferred
 *     constraints, temporary tables, DDL) continues unaffected and keeps the backend until it ends.
 *   commits-can-overlap: Transactions that `interleavings-are-realistic` keeps apart can still overlap at COMMIT: a
 *     transaction holds its locks, and its writes stay invisible, until the commit is durable. Two transactions that
 *     each write only if the other has not can therefore both write.
 */
import { INBOX_TABLE } from 'holdfast/internal'
import { type AttemptOutcome, attemptAutocommit, type Engine } from './engine.ts'
import { StoredRoutines } from './stored-routines.ts'
import { SessionStateSwitcher } from './session-state.ts'
import { PreparedTransactions } from './prepared-transactions.ts'
import {
  type ExecutionOutcome,
  execute,
  executeUnlessItWaits,
  type QueryRunner,
  withoutLockWait,
} from './execute.ts'
import { InterleavingRules } from './interleaving-rules.ts'
import { CHANGES_ROLE, createSuperuserRunner } from './roles.ts'
import { readSequenceValues, withSequenceValues } from './sequences.ts'
import { MvccSnapshots } from './mvcc-snapshots.ts'
import { SERIALIZATION_FAILURE, DEADLOCK, type InjectedError, buildRaiseSql } from './sql-error.ts'
import { classifyStatement, hasTag } from './classify-statement.ts'
import {
  type QueryResult,
  type LoggedStatement,
  type CompletedStatement,
  hashResult,
  type TransactionState,
} from './transaction-state.ts'
import { findWireRequest } from './wire-session.ts'
import type { Query } from './postgres.ts'

/**
 * How long a transaction must be inactive to count as idle, in microseconds. This exceeds a round
 * trip.
 */
export const IDLE_US = 20_000

/** The reasons for which a statement gets an error that PostgreSQL might not have given it. */
const INVENTED = {
  resume: 'it got a deadlock error, because its transaction could not be resumed',
  serializable: 'it got a serialization failure, because it could not wait for a lock',
  suspend: 'it got a deadlock error, because it could not wait for a lock',
}

const EMPTY_RESULT: QueryResult = { rows: [], rowCount: 0 }
const BEGIN: Query = { text: 'begin', params: undefined }

/** Decides which session owns the backend, and suspends and resumes transactions. */
export class Interleaver implements Engine {
  readonly isExact = false
  readonly #run: QueryRunner
  readonly #runAsSuperuser: QueryRunner
  /** True once a session has had another role than the superuser. */
  #usesRoles = false
  readonly #nowUs: () => number
  readonly #isInTransaction: () => boolean
  readonly #shouldYield: () => boolean
  readonly #note: (detail: string) => void
  #owner: TransactionState | undefined
  readonly #routines: StoredRoutines
  readonly #snapshots: MvccSnapshots
  /** Suspended transactions whose locks PostgreSQL still holds. */
  readonly #prepared: PreparedTransactions
  readonly #rules: InterleavingRules
  /** Transactions whose next statement is waiting for a lock. */
  readonly #waiting = new Set<TransactionState>()
  #randomStreamCount = 0
  readonly #sessionSwitcher: SessionStateSwitcher

  constructor(options: {
    readonly run: QueryRunner
    readonly nowUs: () => number
    readonly isInTransaction: () => boolean
    /**
     * Called after each statement of a transaction that has written. Returns true to allow
     * suspending it anyway.
     */
    readonly shouldYield: () => boolean
    readonly note: (detail: string) => void
  }) {
    this.#run = options.run
    this.#nowUs = options.nowUs
    this.#isInTransaction = options.isInTransaction
    this.#shouldYield = options.shouldYield
    this.#note = options.note
    this.#routines = new StoredRoutines(options.run)
    this.#sessionSwitcher = new SessionStateSwitcher(options.run)
    this.#runAsSuperuser = createSuperuserRunner(options.run, {
      usesRoles: () => this.#usesRoles,
      isInTransaction: options.isInTransaction,
    })
    this.#snapshots = new MvccSnapshots(options.run, undefined, this.#runAsSuperuser)
    this.#prepared = new PreparedTransactions(options.run, this.#runAsSuperuser)
    this.#rules = new InterleavingRules(
      this.#routines,
      this.#sessionSwitcher,
      this.#prepared,
      this.#snapshots,
    )
  }

  /**
   * Like `attempt`, but reports a failed replay as a deadlock, so that the client can retry. This
   * is a deadlock in effect, because one of the two transactions had to give up the backend to the
   * other.
   */
  attemptOrDeadlock(transaction: TransactionState, query: Query): AttemptOutcome {
    const { hasUserSavepoint } = transaction
    const { commits } = classifyStatement(query.text)
    const outcome = this.attempt(transaction, query)
    const isRolledBack =
      'status' in outcome && outcome.status === 'lost' && transaction.state === 'none'
    if (!isRolledBack || transaction.isLost || (hasUserSavepoint && !commits)) return outcome
    this.#note('a suspended transaction could not be resumed and fails with a deadlock error')
    // A failed COMMIT ends the transaction, so there is nothing to reopen.
    if (!commits) this.#attempt(transaction, BEGIN)
    return { ...this.#raise(transaction, DEADLOCK), invented: INVENTED.resume }
  }

  /** Executes a statement in a session's transaction, if it can run now. */
  attempt(transaction: TransactionState, query: Query): AttemptOutcome {
    this.#usesRoles ||= CHANGES_ROLE.test(query.text)
    if (transaction.isLost) return { status: 'lost' }
    if (transaction.autocommit !== undefined)
      return attemptAutocommit(transaction, query, (each) => this.#attempt(transaction, each))
    return this.#attempt(transaction, query)
  }

  #attempt(transaction: TransactionState, query: Query): AttemptOutcome {
    if (this.#owner !== undefined && this.#owner !== transaction) {
      const deferred = this.#defer(transaction, query)
      if ('result' in deferred || !this.preempt()) return deferred
    }
    this.#releaseOrphans()
    if (this.#owner === undefined) this.#sessionSwitcher.switchTo(transaction)
    const info = classifyStatement(query.text)
    const isCall =
      !info.writes && !transaction.isFailed && this.#routines.callsWritingRoutine(query.text)
    const writes = info.writes || isCall
    const isRollingBack = transaction.state === 'suspended' && info.rollsBack
    if (!isRollingBack && this.#rules.mustWait(transaction, info, writes))
      return this.#defer(transaction, query)
    if (transaction.isCommitting || isRollingBack) return this.#finish(transaction, query)
    // The transaction skipped a lock wait and counts as running after the commits in progress. This
    // statement would have to see their writes, which are not visible yet.
    if (transaction.followsPendingCommits && info.isUserStatement) return { status: 'lost' }
    if (transaction.state === 'none' && this.#rules.needsSlowCommit(info, query.text, writes)) {
      transaction.autocommit = {}
      return this.attempt(transaction, query)
    }
    if (info.isRepeatableRead) this.#restartForSnapshot(transaction)
    if (transaction.state === 'suspended' && !this.#resume(transaction)) return { status: 'lost' }
    if (info.commits && this.#startCommit(transaction)) return { status: 'committing' }
    if (transaction.isLost) return { status: 'lost' }
    if (transaction.state === 'none' && info.begins) transaction.beganAtUs = this.#nowUs()
    transaction.hasSnapshot ||= info.takesSnapshot
    const { hasWritten } = transaction
    if (
      transaction.state === 'open' &&
      writes &&
      !info.claimsInboxKey &&
      !hasWritten &&
      !transaction.isFailed
    ) {
      transaction.hasUnconfirmedWrites = isCall
      this.#onFirstWrite(transaction)
    }
    const context =
      writes || info.callsFunction
        ? { atUs: this.#nowUs(), randomStream: ++this.#randomStreamCount }
        : {}
    const useSavepoint = this.#isInTransaction() && !transaction.isFailed && !info.ends
    let outcome = this.#rules.mayWait(info)
      ? executeUnlessItWaits(this.#run, query, context, useSavepoint)
      : execute(this.#run, query, context)
    if (outcome === 'waits' && this.#rules.canSkipLockWait(transaction, info)) {
      transaction.followsPendingCommits = true
      outcome = execute(this.#run, withoutLockWait(query), context)
    }
    if (outcome === 'waits') {
      // A transaction that is still waiting for its first lock holds none, so it need not be
      // prepared.
      transaction.hasWritten = hasWritten
      return info.ends ? { status: 'lost' } : this.#waitForLock(transaction, query)
    }
    this.#record(transaction, query, { outcome, context, isCall })
    return outcome
  }

  get isIdle(): boolean {
    return !this.#isInTransaction()
  }

  hasEnded(): boolean {
    return this.isIdle
  }

  logIn(transaction: TransactionState, settings: ReadonlyMap<string, Query>): void {
    this.#usesRoles ||= settings.has('authorization')
    for (const [name, query] of settings) transaction.sessionState.settings.set(name, query)
  }

  /** Suspends the backend's owner if possible. Returns true if the backend is now free. */
  preempt(): boolean {
    return this.#owner === undefined || this.#suspend(this.#owner)
  }

  /**
   * Removes the last session's settings and locks from the backend before a read outside any
   * session. Call it while no transaction is open.
   */
  clearSessionState(): void {
    if (this.#owner === undefined) this.#sessionSwitcher.switchTo(undefined)
  }

  onBlockedOutside(): void {}

  /** Returns true if the statement calls a function that may write. */
  callsWritingRoutine(text: string): boolean {
    return this.#routines.callsWritingRoutine(text)
  }

  readsIndirectly(text: string): boolean {
    return this.#routines.readsIndirectly(text)
  }

  /**
   * A transaction that is unsafe to replay would keep other writers waiting until its commit starts
   * (commits-can-overlap).
   */
  onCommitHeld(transaction: TransactionState): void {
    if (this.#owner === transaction) this.#startCommit(transaction)
  }

  /** Ends a session and rolls back its transaction. */
  end(transaction: TransactionState): void {
    if (this.#owner === transaction) {
      this.#owner = undefined
      if (this.#isInTransaction()) this.#script('rollback')
    }
    this.#prepared.orphan(transaction, this.#sessionSwitcher.end(transaction))
    this.#clearTransaction(transaction)
    this.#waiting.clear()
    this.#releaseOrphans()
  }

  /** Discards all state after the database has been restored from a snapshot. */
  reset(): void {
    this.#prepared.reset()
    this.#routines.invalidate()
    this.#sessionSwitcher.reset()
    this.#snapshots.reset()
    this.#releaseOrphans()
  }

  /**
   * Returns true if the session's next statement is waiting for a lock that has not been released.
   */
  isWaiting(transaction: TransactionState): boolean {
    return this.#waiting.has(transaction)
  }

  /** Ends a lock wait, so that the statement can be canceled. Returns false if there is none. */
  stopWaiting(transaction: TransactionState): boolean {
    return this.#waiting.delete(transaction)
  }

  /**
   * Handles a statement that cannot have the backend. BEGIN and other control statements are logged
   * and succeed immediately. Everything else is blocked.
   */
  #defer(transaction: TransactionState, query: Query): AttemptOutcome {
    const { begins, isControl, claimsInboxKey, isSerializable, isRepeatableRead, takesSnapshot } =
      classifyStatement(query.text)
    const isFirst = transaction.state === 'none' && begins
    if (!isFirst && (transaction.state !== 'suspended' || !isControl || claimsInboxKey))
      return { status: 'blocked' }
    // A program may read the rows of `select set_config(...)`.
    if (takesSnapshot && findWireRequest(query) !== undefined) return { status: 'blocked' }
    if (isFirst) transaction.beganAtUs = this.#nowUs()
    if (isSerializable || transaction.isFailed || (transaction.isRepeatableRead && takesSnapshot))
      return { status: 'blocked' }
    transaction.isRepeatableRead ||= isRepeatableRead
    transaction.state = 'suspended'
    transaction.log.push({ query, context: { atUs: transaction.beganAtUs } })
    return { result: EMPTY_RESULT }
  }

  /**
   * Restarts a transaction that selects REPEATABLE READ before its first read, so that its snapshot
   * can be preserved.
   */
  #restartForSnapshot(transaction: TransactionState): void {
    if (transaction.hasSnapshot) return
    transaction.isRepeatableRead = true
    if (transaction.state === 'none') return this.#snapshots.hold(transaction)
    if (transaction.state === 'suspended') return
    this.#script('rollback')
    this.#owner = undefined
    transaction.state = 'suspended'
  }

  /** Records a transaction's first write, after which others may have to wait for it (writers-are-suspended-once). */
  #onFirstWrite(transaction: TransactionState): void {
    transaction.hasWritten = true
    transaction.sequenceValues = readSequenceValues(this.#runAsSuperuser)
  }

  /**
   * Handles a lock wait. Suspends the transaction so that the lock holder can continue, or fails
   * it.
   */
  #waitForLock(transaction: TransactionState, query: Query): AttemptOutcome {
    const isOpen = this.#isInTransaction()
    const isDeadlock =
      this.#prepared.hasOnly(this.#waiting) && !this.#sessionSwitcher.hasLockHolders
    if (isOpen && transaction.isSerializable)
      return { ...this.#raise(transaction, SERIALIZATION_FAILURE), invented: INVENTED.serializable }
    if (isOpen && isDeadlock) return this.#raise(transaction, DEADLOCK)
    this.#waiting.add(transaction)
    // A transaction that cannot be suspended would block the lock holder that it is waiting for.
    if (isOpen && !this.#suspend(transaction, { waits: true }))
      return { ...this.#raise(transaction, DEADLOCK), invented: INVENTED.suspend }
    return this.#releaseOrphans() ? this.#attempt(transaction, query) : { status: 'blocked' }
  }

  #raise(transaction: TransactionState, error: InjectedError): AttemptOutcome {
    const query = { text: buildRaiseSql(error), params: undefined }
    const outcome = execute(this.#run, query)
    this.#record(transaction, query, { outcome, context: {}, isCall: false })
    return outcome
  }

  #record(
    transaction: TransactionState,
    query: Query,
    {
      outcome,
      ...execution
    }: Omit<CompletedStatement, 'result'> & { readonly outcome: ExecutionOutcome },
  ): void {
    const info = classifyStatement(query.text)
    if (info.changesSchema) this.#routines.invalidate()
    // A schema change is never replayed, and each one would inspect the routines again.
    if (
      'result' in outcome &&
      this.#isInTransaction() &&
      !(info.changesSchema && info.keepsBackend)
    )
      transaction.isUnsafeToReplay ||= this.#rules.isConditionalWrite(
        info,
        query.text,
        info.writes || execution.isCall,
      )
    if ('result' in outcome)
      this.#sessionSwitcher.record(transaction, query, this.#isInTransaction())
    transaction.activeAtUs = this.#nowUs()
    if (this.#isInTransaction()) {
      this.#owner = transaction
      transaction.state = 'open'
      if ('result' in outcome)
        transaction.record(query, info, { result: outcome.result, ...execution })
      else this.#markFailed(transaction)
      transaction.yieldsAfterWrite =
        transaction.hasWritten && !transaction.wasPrepared && this.#shouldYield()
      return
    }
    this.#owner = undefined
    if (transaction.state !== 'none' || info.usesSessionLock) this.#waiting.clear()
    this.#clearTransaction(transaction)
  }

  #clearTransaction(transaction: TransactionState): void {
    if (this.#rules.unsafeSuspended === transaction) this.#rules.unsafeSuspended = undefined
    this.#snapshots.release(transaction)
    transaction.clear()
  }

  /**
   * A failed transaction releases its locks before it ends, so waiting statements can be retried.
   */
  #markFailed(transaction: TransactionState): void {
    transaction.markFailed()
    this.#waiting.clear()
  }

  /**
   * Suspends the owner if the rules allow it. `waits` is true if the owner is waiting for a lock.
   */
  #suspend(owner: TransactionState, { waits } = { waits: false }): boolean {
    if (owner.keepsBackend || (owner.isFailed && owner.hasSavepoint)) return false
    if (owner.hasUnconfirmedWrites && !holdsLocks(this.#run, owner)) owner.markReadOnly()
    owner.hasUnconfirmedWrites = false
    const isUnsafeToReplay = owner.isSerializable || owner.isUnsafeToReplay
    const isIdle = this.#nowUs() - owner.activeAtUs > IDLE_US
    const isReady = waits || (!isUnsafeToReplay && (owner.yieldsAfterWrite || !owner.hasWritten))
    if (!isReady && !isIdle) return false
    if (owner.isRepeatableRead && owner.hasSnapshot && !owner.isFailed)
      owner.snapshot ??= this.#snapshots.capture()
    const { hasWritten } = owner
    // A cursor WITH HOLD cannot be prepared. The replay declares it again.
    if (hasWritten && owner.log.some(({ query }) => hasTag(query.text, 'commit-guard')))
      this.#script('close all')
    if (!hasWritten) this.#script('rollback')
    else if (!this.#prepare(owner)) return owner.isLost
    owner.state = 'suspended'
    if (isUnsafeToReplay && !waits) this.#rules.unsafeSuspended = owner
    this.#owner = undefined
    this.#note(
      `a transaction that has ${hasWritten ? 'written' : 'only read'} is suspended so that others can run`,
    )
    return true
  }

  /**
   * Starts a commit that takes time, during which others run without seeing its writes (commits-can-overlap).
   * Returns false if the commit is immediate.
   */
  #startCommit(transaction: TransactionState): boolean {
    if (
      transaction.hasUnconfirmedWrites &&
      !transaction.isFailed &&
      !holdsLocks(this.#run, transaction)
    )
      transaction.markReadOnly()
    if (
      !transaction.isUnsafeToReplay ||
      transaction.isFailed ||
      transaction.keepsBackend ||
      transaction.isSerializable ||
      !this.#prepare(transaction)
    )
      return false
    transaction.isCommitting = true
    transaction.state = 'suspended'
    this.#owner = undefined
    return true
  }

  /** Ends a suspended transaction by committing or rolling back its prepared transaction. */
  #finish(transaction: TransactionState, query: Query): AttemptOutcome {
    if (transaction.followsPendingCommits && this.#prepared.committing.indexOf(transaction) > 0)
      return { status: 'blocked' }
    // The transaction may have been prepared under a role other than the session's.
    this.#sessionSwitcher.switchTo(undefined)
    if (transaction.isCommitting) this.#prepared.commit(transaction)
    else this.#prepared.rollBack(transaction)
    const outcome = execute(this.#run, query)
    this.#record(transaction, query, { outcome, context: {}, isCall: false })
    return outcome
  }

  /**
   * Prepares the transaction so that PostgreSQL keeps its locks. Returns false if PostgreSQL
   * rejects that (unpreparable-transactions-keep-the-backend).
   */
  #prepare(owner: TransactionState): boolean {
    owner.yieldsAfterWrite = false
    owner.wasPrepared = true
    try {
      this.#prepared.prepare(owner)
      return true
    } catch {
      // The failed PREPARE rolled the transaction back. Nothing else has run since, so replay it
      // now.
      owner.keepsBackend = true
      owner.isLost = !this.#resume(owner)
      return false
    }
  }

  /** Resumes a transaction. Returns false if the replay produces different results. */
  #resume(transaction: TransactionState): boolean {
    this.#prepared.rollBack(transaction)
    if (this.#rules.unsafeSuspended === transaction) this.#rules.unsafeSuspended = undefined
    if (transaction.isRepeatableRead) this.#snapshots.hold(transaction)
    // A read-only transaction could not set the sequences forward again after its replay.
    const isReadOnly = transaction.log.some(({ query }) => SETS_READ_ONLY.test(query.text))
    const sequenceValues = isReadOnly ? [] : transaction.sequenceValues
    const isSame = withSequenceValues(this.#runAsSuperuser, sequenceValues, () =>
      replay(this.#run, transaction, this.#snapshots),
    )
    this.#owner = isSame ? transaction : undefined
    if (isSame) transaction.state = 'open'
    else this.#clearTransaction(transaction)
    return isSame
  }

  /**
   * Releases what ended sessions left behind, unless a transaction is open. Returns true if locks
   * were released.
   */
  #releaseOrphans(): boolean {
    if (this.#isInTransaction() || !(this.#prepared.hasOrphans || this.#snapshots.isPinUnused))
      return false
    // The current session's role may not have permission to do this.
    this.#sessionSwitcher.switchTo(undefined)
    this.#snapshots.removeUnusedPin()
    const hasReleasedLocks = this.#prepared.rollBackOrphans()
    if (hasReleasedLocks) this.#waiting.clear()
    return hasReleasedLocks
  }

  #script(text: string): void {
    this.#run({ text, params: undefined })
  }
}

/**
 * Replays a suspended transaction with its original clock, randomness and snapshot.
 * If any result differs from the original, rolls back and returns false.
 */
function replay(
  run: QueryRunner,
  transaction: TransactionState,
  snapshots: MvccSnapshots,
): boolean {
  if (transaction.snapshot !== undefined) snapshots.exportSnapshot(transaction.snapshot)
  return transaction.log.every((entry) => {
    const isSame = replayStatement(run, entry)
    if (!isSame) run({ text: 'rollback', params: undefined })
    else if (
      transaction.snapshot !== undefined &&
      classifyStatement(entry.query.text).isRepeatableRead
    )
      snapshots.importSnapshot()
    return isSame
  })
}

function replayStatement(
  run: QueryRunner,
  { query, context, resultHash, fails = false }: LoggedStatement,
): boolean {
  const outcome = execute(run, query, context)
  if ('error' in outcome) return fails
  return !fails && (resultHash === undefined || hashResult(outcome.result) === resultHash)
}

const SETS_READ_ONLY =
  /\b(?:begin|transaction)\b[^;]*\bread\s+only\b|\btransaction_read_only'?\s*(?:,|=|to\b)/i

const HELD_LOCKS_SQL = `
  select 1 from pg_locks l
  left join pg_class c on c.oid = l.relation
  left join pg_namespace n on n.oid = c.relnamespace
  where l.pid = pg_backend_pid() and (l.locktype = 'advisory'
     or l.locktype = 'relation' and l.mode <> 'AccessShareLock'
        and not coalesce(starts_with(n.nspname || '.' || c.relname, '${INBOX_TABLE}'), false))
  limit 2`

/**
 * Returns true if the open transaction holds more than read locks and inbox claims. The query costs
 * as much as ten other statements.
 */
function holdsLocks(run: QueryRunner, { log }: TransactionState): boolean {
  // The lock of an idempotency key looks like any other advisory lock.
  const keyLocks = log.some(({ query }) => hasTag(query.text, 'lock-key')) ? 1 : 0
  return run({ text: HELD_LOCKS_SQL, params: [] }).rows.length > keyLocks
}
