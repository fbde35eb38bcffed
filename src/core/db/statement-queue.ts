/**
 * Groups the statements of one transaction into round trips.
 *
 * A round trip starts when the handler has nothing left to do but wait, which is when the microtask
 * queue is empty. It carries everything that is queued, so statements that are started together
 * share it. What they do and return is the same as if each were sent alone.
 *
 * Invariants:
 *   queued-statements-keep-order: Statements run in the order in which they were queued, after those that begin the
 *     transaction.
 *   errors-reach-their-statement: An error goes to the statement that caused it. Those that the server skipped are sent
 *     again.
 *   fatal-error-stops-sending: After a fatal error, nothing is sent. Such an error cannot be handled: the transaction
 *     did not begin, a deferred statement failed, or a prepared statement is stale.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { afterMicrotasks } from '../base/world/node.ts'
import type { Rows } from '../model/executor.ts'
import type { Statement } from './connection.ts'
import { deferredError, type Origin } from './deferred-statement.ts'
import type { PooledConnection } from './pooled-connection.ts'
import { databaseError, isServerError, isStalePreparedStatement } from './sqlstate.ts'
import { describeSql } from './statement-span.ts'

/** More statements than this that wait for a result usually mean that a loop lacks an `await`. */
const WAITING_MAX = 1_000

/** The limit for all queued statements, including the deferred ones. */
const QUEUED_MAX = 10_000

/** The protocol counts a statement's parameters in 16 bits. */
const PARAMS_MAX = 65_535

/** The SQLSTATE of every statement in an aborted transaction. */
const IN_FAILED_TRANSACTION = '25P02'

/** Statements that succeed or fail together. */
export interface Entry {
  readonly statements: readonly Statement[]
  /** Without a waiter, the statements cause no round trip, and travel with the next one. */
  readonly waiter?: Waiter
  /** Set if the application has deferred the statements. */
  readonly origin?: Origin | undefined
}

interface Waiter {
  resolve(results: readonly Rows<unknown>[]): void
  reject(error: HoldfastError): void
}

const mentionsTimeout = ({ text, params }: Statement): boolean =>
  /statement_timeout/i.test(text) || params?.includes('statement_timeout') === true

/** The queue of one attempt of a transaction. */
export class StatementQueue {
  /** True once a statement has been sent. */
  hasBegun = false
  /** The first error. The transaction is aborted, unless it was rolled back to a savepoint. */
  failure: HoldfastError | undefined
  /** The first error that did not come from the server. */
  clientError: HoldfastError | undefined
  /** See `fatal-error-stops-sending`. */
  fatalError: HoldfastError | undefined
  /** The error that a deferred statement caused. */
  deferredFailure: HoldfastError | undefined
  readonly #pooled: PooledConnection
  readonly #buildPrefix: (hasBegun: boolean) => readonly Statement[]
  #entries: Entry[] = []
  #waiting = 0
  #isBusy = false
  #hasLastFailed = false
  #hasOwnTimeout = false
  #idle: PromiseWithResolvers<void> | undefined

  constructor(pooled: PooledConnection, buildPrefix: (hasBegun: boolean) => readonly Statement[]) {
    this.#pooled = pooled
    this.#buildPrefix = buildPrefix
  }

  /** The number of entries that are queued. */
  get length(): number {
    return this.#entries.length
  }

  /** Sends the statements with the next round trip, and returns the rows of each. */
  send(statements: readonly Statement[]): Promise<readonly Rows<unknown>[]> {
    return new Promise((resolve, reject) => this.request(statements, { resolve, reject }))
  }

  /** Like `send`, for a caller that has its own promise. */
  request(statements: readonly Statement[], waiter: Waiter): void {
    const error = this.#checkLimits(statements, this.#waiting, WAITING_MAX)
    if (error !== undefined) return waiter.reject(error)
    this.#entries.push({ statements, waiter })
    this.#waiting += 1
    if (!this.#isBusy) afterMicrotasks(this.#next)
    this.#isBusy = true
  }

  /** Queues statements that nobody waits for. @throws HF_DB_STATEMENT_FAILED at a limit */
  add(statements: readonly Statement[], origin?: Origin): Entry {
    const error = this.#checkLimits(statements, this.#entries.length, QUEUED_MAX)
    if (error !== undefined) throw (this.fatalError ??= error)
    const entry = { statements, origin }
    this.#entries.push(entry)
    return entry
  }

  /** Resolves when nobody waits for a statement, which is at the deadline at the latest. */
  whenIdle(): Promise<void> | undefined {
    return this.#isBusy ? (this.#idle ??= Promise.withResolvers()).promise : undefined
  }

  /** True if `entry` has not been sent, and nothing follows it. */
  endsWith(entry: Entry): boolean {
    return this.#entries.at(-1) === entry
  }

  /**
   * Discards `entry` and all that follow it. Returns false if it has been sent. The queue must be idle.
   */
  discardFrom(entry: Entry): boolean {
    const index = this.#entries.indexOf(entry)
    this.#entries.length = Math.max(index, 0)
    return index >= 0
  }

  /** Discards the savepoint commands after the last deferred statement. The queue must be idle. */
  discardTrailingCommands(): void {
    this.#entries.length = this.#entries.findLastIndex(({ origin }) => origin !== undefined) + 1
  }

  /** Rolls back, after which the next statement begins a new transaction. Queue nothing meanwhile. */
  async rollBack(): Promise<void> {
    await this.whenIdle()
    this.#entries = []
    if (this.hasBegun) await this.send([{ text: 'rollback' }])
    this.hasBegun = false
    this.failure = undefined
    this.clientError = undefined
  }

  readonly #next = (): void => {
    if (this.fatalError !== undefined) this.#rejectAll(this.#entries.splice(0), this.fatalError)
    if (this.#waiting === 0) {
      this.#isBusy = false
      this.#idle?.resolve()
      this.#idle = undefined
      return
    }
    // In an aborted transaction every statement fails, so sending all of them would waste the rest.
    const last = this.#hasLastFailed
      ? this.#entries.findIndex(({ waiter }) => waiter !== undefined)
      : this.#entries.findLastIndex(({ waiter }) => waiter !== undefined)
    const sent = this.#entries.splice(0, last + 1)
    // SET would fail in an aborted transaction, and could extend a timeout that the caller has set.
    const skipsPrefix = this.hasBegun && (this.#hasLastFailed || this.#hasOwnTimeout)
    const prefix = skipsPrefix ? [] : this.#buildPrefix(this.hasBegun)
    this.hasBegun = true
    const statements: Statement[] = []
    for (const entry of sent) statements.push(...entry.statements)
    this.#hasOwnTimeout ||= statements.some(mentionsTimeout)
    const results: Rows<unknown>[] = []
    this.#pooled.send(
      prefix.concat(statements),
      results,
      (all) => {
        this.#resolve(sent, all, prefix.length)
        this.#hasLastFailed = false
        this.#next()
      },
      (cause: unknown) => {
        const hasBegun = results.length >= prefix.length
        // A commit can fail after its result has arrived, so the last entry never counts as completed.
        const completed = hasBegun ? this.#resolve(sent.slice(0, -1), results, prefix.length) : 0
        this.#fail(sent.slice(completed), cause, hasBegun)
        this.#hasLastFailed = true
        this.#next()
      },
    )
  }

  /** Resolves the entries that have all their results, and returns their number. */
  #resolve(sent: readonly Entry[], results: readonly Rows<unknown>[], first: number): number {
    let start = first
    let count = 0
    for (const { statements, waiter } of sent) {
      const end = start + statements.length
      if (end > results.length) break
      if (waiter !== undefined) this.#waiting -= 1
      waiter?.resolve(results.slice(start, end))
      start = end
      count += 1
    }
    return count
  }

  /** Reports the error of the first entry (errors-reach-their-statement, fatal-error-stops-sending). */
  #fail(unfinished: readonly Entry[], cause: unknown, hasBegun: boolean): void {
    // In a transaction that is already aborted, an earlier statement is to blame.
    const isCause = hasBegun && isServerError(cause) && Object(cause).code !== IN_FAILED_TRANSACTION
    const { statements = [], origin } = (isCause ? unfinished[0] : undefined) ?? {}
    const error = databaseError(cause, origin === undefined ? describeSql(statements) : '')
    const reported = origin === undefined ? error : deferredError(error, origin)
    this.failure ??= reported
    if (origin !== undefined) this.deferredFailure = reported
    if (!hasBegun || unfinished[0]?.origin !== undefined || isStalePreparedStatement(cause))
      this.fatalError ??= reported
    if (!isServerError(cause)) {
      // It is unknown which of the statements ran.
      this.clientError ??= reported
      if (unfinished.some((entry) => entry.origin !== undefined)) this.fatalError ??= reported
      return this.#rejectAll(unfinished, reported)
    }
    const end = unfinished.findIndex(({ waiter }) => waiter !== undefined) + 1
    this.#rejectAll(unfinished.slice(0, end), reported)
    this.#entries = [...unfinished.slice(end), ...this.#entries]
  }

  #rejectAll(entries: readonly Entry[], error: HoldfastError): void {
    for (const { waiter } of entries) {
      if (waiter !== undefined) this.#waiting -= 1
      waiter?.reject(error)
    }
  }

  #checkLimits(
    added: readonly Statement[],
    queued: number,
    max: number,
  ): HoldfastError | undefined {
    const count = added.find(({ params = [] }) => params.length > PARAMS_MAX)?.params?.length
    if (count === undefined && queued < max) return undefined
    const error = new HoldfastError('HF_DB_STATEMENT_FAILED', {
      detail:
        count === undefined
          ? `more than ${max} statements are queued in one transaction`
          : `a statement has ${count} parameters, and PostgreSQL allows at most ${PARAMS_MAX}`,
      fix: 'Await each statement. To write many rows with one, pass an array per column to unnest().',
    })
    this.failure ??= error
    this.clientError ??= error
    return error
  }
}
