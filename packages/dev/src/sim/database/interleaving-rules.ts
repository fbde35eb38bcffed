/**
 * The rules that decide which statements may run while other transactions are suspended. A
 * statement must wait if a single backend cannot reproduce what PostgreSQL would do.
 */
import type { StoredRoutines } from './stored-routines.ts'
import type { SessionStateSwitcher } from './session-state.ts'
import type { PreparedTransactions } from './prepared-transactions.ts'
import type { MvccSnapshots } from './mvcc-snapshots.ts'
import type { StatementInfo } from './classify-statement.ts'
import type { TransactionState } from './transaction-state.ts'

/** The interleaving rules for one backend. */
export class InterleavingRules {
  /** The suspended transaction, if any, whose replay would not detect writes by others. */
  unsafeSuspended: TransactionState | undefined
  readonly #routines: StoredRoutines
  readonly #sessionSwitcher: SessionStateSwitcher
  readonly #prepared: PreparedTransactions
  readonly #snapshots: MvccSnapshots

  constructor(
    routines: StoredRoutines,
    sessionSwitcher: SessionStateSwitcher,
    prepared: PreparedTransactions,
    snapshots: MvccSnapshots,
  ) {
    this.#routines = routines
    this.#sessionSwitcher = sessionSwitcher
    this.#prepared = prepared
    this.#snapshots = snapshots
  }

  /** Returns true if the statement would interfere with a suspended transaction. */
  mustWait(transaction: TransactionState, info: StatementInfo, writes: boolean): boolean {
    const { claimsInboxKey, isSerializable, usesSessionLock, isRepeatableRead, keepsBackend } = info
    if (usesSessionLock && this.#sessionSwitcher.isFullFor(transaction)) return true
    // A transaction that keeps the backend would block commits in progress, and may need their
    // locks.
    if (keepsBackend && transaction.canYield && this.#prepared.committing.length > 0) return true
    // A new snapshot needs the pin (vacuum-spares-suspended-transactions in `mvcc-snapshots.ts`). A pin created now
    // would be too recent to preserve the snapshot across the commits in progress.
    const needsPin = !this.#snapshots.isPinned && (isRepeatableRead || transaction.isRepeatableRead)
    if (needsPin && this.#prepared.committing.length > 0) return true
    if (this.unsafeSuspended !== undefined && this.unsafeSuspended !== transaction)
      return writes || isSerializable || transaction.hasWritten
    const isFirstWrite =
      writes && !claimsInboxKey && !transaction.hasWritten && transaction.state !== 'none'
    return isFirstWrite && this.#prepared.isFull
  }

  /**
   * Returns true if the statement may need a lock held by a suspended transaction or another
   * session.
   */
  mayWait({ isControl, isReadOnly }: StatementInfo): boolean {
    return (
      !isControl && !isReadOnly && (!this.#prepared.isEmpty || this.#sessionSwitcher.hasLockHolders)
    )
  }

  /**
   * Returns true if an autocommit statement should have a commit that takes time, so that it can
   * overlap with others.
   */
  needsSlowCommit(info: StatementInfo, text: string, writes: boolean): boolean {
    const { isUserStatement, keepsBackend } = info
    return (
      isUserStatement &&
      !keepsBackend &&
      !this.#prepared.isFull &&
      this.isConditionalWrite(info, text, writes)
    )
  }

  /**
   * Returns true if the statement's writes depend on other transactions' writes in a way that its
   * result may not show.
   */
  isConditionalWrite({ isUnsafeToReplay }: StatementInfo, text: string, writes: boolean): boolean {
    return isUnsafeToReplay || (writes && this.#routines.readsIndirectly(text))
  }

  /**
   * Returns true if an emit can skip its lock wait because every lock holder is already committing.
   * Transactions that emit with the same ordering key only need to commit in order.
   */
  canSkipLockWait(transaction: TransactionState, { emitsEvents }: StatementInfo): boolean {
    const areCommitting = this.#prepared.hasOnly(new Set(this.#prepared.committing))
    return (
      emitsEvents &&
      transaction.isUnsafeToReplay &&
      !transaction.keepsBackend &&
      areCommitting &&
      !this.#sessionSwitcher.hasLockHolders
    )
  }
}
