/**
 * Tracks suspended transactions that have written. PostgreSQL holds them as prepared transactions,
 * so their writes stay invisible and their locks stay held.
 *
 * Invariants:
 *   prepared-transaction-commits-or-replays: A prepared transaction is either committed, or rolled back so that it can
 *     be replayed on resume.
 *   ended-sessions-are-rolled-back: The prepared transactions of a session that has ended are rolled back as soon as no
 *     transaction is open.
 */
import type { QueryRunner } from './execute.ts'
import type { TransactionState } from './transaction-state.ts'

/**
 * The maximum number of prepared transactions. Of the 16 slots (`max_prepared_transactions`), one
 * is reserved for the pin in `mvcc-snapshots.ts`, four for the locks in `session-state.ts`, and one
 * for the backend's owner.
 */
const PREPARED_MAX = 10

/** The prepared transactions on one backend. */
export class PreparedTransactions {
  readonly #run: QueryRunner
  readonly #runAsSuperuser: QueryRunner
  readonly #transactions = new Set<TransactionState>()
  /** The identifiers of prepared transactions whose sessions have ended. */
  #orphans: string[] = []
  #gidCount = 0

  /** `runAsSuperuser` ends transactions, which another role may have prepared. */
  constructor(run: QueryRunner, runAsSuperuser: QueryRunner) {
    this.#run = run
    this.#runAsSuperuser = runAsSuperuser
  }

  get isEmpty(): boolean {
    return this.#transactions.size + this.#orphans.length === 0
  }

  get isFull(): boolean {
    return this.#transactions.size + this.#orphans.length >= PREPARED_MAX
  }

  /** True if an ended session has left a prepared transaction behind. */
  get hasOrphans(): boolean {
    return this.#orphans.length > 0
  }

  /** The transactions whose COMMIT is in progress, in the order in which they started to commit. */
  get committing(): readonly TransactionState[] {
    return [...this.#transactions].filter((transaction) => transaction.isCommitting)
  }

  /** Returns true if every prepared transaction is in `others`. */
  hasOnly(others: ReadonlySet<TransactionState>): boolean {
    return (
      this.#orphans.length === 0 &&
      [...this.#transactions].every((transaction) => others.has(transaction))
    )
  }

  /**
   * Prepares the open transaction.
   *
   * @throws PostgreSQL's error if the transaction cannot be prepared, in which case it has been
   *   rolled back.
   */
  prepare(transaction: TransactionState): void {
    const name = `hf_${++this.#gidCount}`
    this.#run({ text: `prepare transaction '${name}'`, params: undefined })
    transaction.gid = name
    this.#transactions.add(transaction)
  }

  /** Rolls back the session's prepared transaction, if it has one. */
  rollBack(transaction: TransactionState): void {
    if (this.#transactions.delete(transaction))
      this.#script(`rollback prepared '${transaction.gid}'`)
  }

  /**
   * Commits the transaction if it is still prepared. Transactions that skipped a lock wait
   * (`followsPendingCommits`) are committed straight afterward, before any other statement runs.
   */
  commit(transaction: TransactionState): void {
    this.#commitOne(transaction)
    this.#commitFollowers()
  }

  /**
   * Marks an ended session's transaction, and the prepared transactions in `names`, for rollback.
   */
  orphan(transaction: TransactionState, names: readonly string[]): void {
    if (this.#transactions.delete(transaction)) this.#orphans.push(transaction.gid)
    this.#orphans.push(...names)
  }

  /**
   * Marks all prepared transactions for rollback after the database has been restored from a
   * snapshot.
   */
  reset(): void {
    const { rows } = this.#run({ text: 'select gid from pg_prepared_xacts', params: [] })
    this.#orphans = rows.map(({ gid }) => String(gid))
    this.#transactions.clear()
  }

  /**
   * Rolls back orphaned transactions and returns true if there were any. Call it while no
   * transaction is open.
   */
  rollBackOrphans(): boolean {
    const { hasOrphans } = this
    if (hasOrphans) this.#commitFollowers()
    for (const name of this.#orphans) this.#script(`rollback prepared '${name}'`)
    this.#orphans = []
    return hasOrphans
  }

  /**
   * Commits, in order, the transactions that follow pending commits and all those ahead of them.
   */
  #commitFollowers(): void {
    const { committing } = this
    const last = committing.findLastIndex(({ followsPendingCommits }) => followsPendingCommits)
    for (const transaction of committing.slice(0, last + 1)) this.#commitOne(transaction)
  }

  #commitOne(transaction: TransactionState): void {
    if (this.#transactions.delete(transaction)) this.#script(`commit prepared '${transaction.gid}'`)
  }

  #script(text: string): void {
    this.#runAsSuperuser({ text, params: undefined })
  }
}
