/**
 * Tracks statements that have reached a simulated server but cannot be executed yet.
 *
 * Invariants:
 *   blocked-statements-are-retried: A blocked statement is retried whenever a transaction ends, and at the latest when
 *     its wait times out. One that waits for the backend, rather than for a lock, is also retried when the owner may
 *     have become idle.
 */
import { IDLE_US } from './interleaver.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import { ConnectionLostError, type Statement, type RoundTrip } from './statement.ts'
import type { Session } from './session.ts'
import type { InjectedError } from './sql-error.ts'
import type { Query } from './postgres.ts'

/** The maximum time for which a statement may be blocked, on PGlite, unless its session sets a timeout. */
const BLOCKED_MS_MAX = 5_000

/** A statement that is waiting for the backend or for a lock. */
export interface BlockedStatement {
  readonly session: Session
  readonly statement: Statement
  /** A query that runs in place of the statement to inject an error. */
  readonly replacement: Query | undefined
  readonly trip: RoundTrip
  readonly sinceUs: number
}

/** The blocked statements of one server. */
export class BlockedStatements {
  readonly #scheduler: Scheduler
  readonly #server: string
  readonly #retry: (blocked: BlockedStatement) => void
  /** Maps each statement to the function that cancels its retry timer. */
  readonly #waiting = new Map<BlockedStatement, () => void>()

  readonly #isExact: boolean

  constructor(
    scheduler: Scheduler,
    { name: server, isExact }: { readonly name: string; readonly isExact: boolean },
    retry: (blocked: BlockedStatement) => void,
  ) {
    this.#isExact = isExact
    this.#scheduler = scheduler
    this.#server = server
    this.#retry = retry
  }

  /**
   * If the statement has been blocked for too long, returns the error of the session's own timeout,
   * or else the error that ends the connection.
   */
  checkTimeout(
    blocked: BlockedStatement,
    { forLock }: { readonly forLock: boolean },
  ): InjectedError | ConnectionLostError | undefined {
    const { ms, error } = this.#findLimit(blocked, forLock)
    // Allow 1 µs of tolerance, because times are floating-point numbers.
    if (this.#scheduler.nowUs - blocked.sinceUs <= ms * 1_000 - 1) return undefined
    if (error !== undefined) return error
    const cause = forLock ? 'a lock' : 'a transaction that cannot be interleaved with others'
    return new ConnectionLostError(`the statement waited ${BLOCKED_MS_MAX} ms for ${cause}`)
  }

  /**
   * Adds a blocked statement. `forLock` is true if it waits for a lock rather than for the backend.
   */
  add(blocked: BlockedStatement, { forLock }: { readonly forLock: boolean }): void {
    const remainingUs =
      blocked.sinceUs + this.#findLimit(blocked, forLock).ms * 1_000 - this.#scheduler.nowUs
    const afterUs = forLock ? remainingUs : Math.min(remainingUs, IDLE_US + 1)
    const label = `blocked ${this.#server}#${blocked.trip.ordinal}`
    const run = (): void => this.#retryNow(blocked)
    const cancel = afterUs === Infinity ? () => {} : this.#scheduler.at({ afterUs, label, run })
    this.#waiting.set(blocked, cancel)
  }

  /** Retries a statement after `afterUs`, regardless of what happens before then. */
  retryAfter(blocked: BlockedStatement, afterUs: number, reason = 'commit'): void {
    const label = `${reason} ${this.#server}#${blocked.trip.ordinal}`
    const run = (): void => {
      if (blocked.session.isPending(blocked.statement)) this.#retry(blocked)
    }
    this.#scheduler.at({ afterUs, label, run })
  }

  /** Runs `replacement` in place of the session's blocked statement. */
  replace(session: Session, replacement: Query): void {
    for (const [blocked, cancelTimer] of this.#waiting) {
      if (blocked.session !== session || !session.isNext(blocked.statement)) continue
      cancelTimer()
      this.#waiting.delete(blocked)
      return this.retryAfter({ ...blocked, replacement }, 0, 'cancel')
    }
  }

  /** Retries the statements that match the predicate. */
  wake(shouldRetry: (blocked: BlockedStatement) => boolean): void {
    for (const blocked of [...this.#waiting.keys()].filter(shouldRetry)) {
      const run = (): void => this.#retryNow(blocked)
      // Statements that get their locks at the same instant continue in a seeded order.
      const label = `unblock ${this.#server}${this.#isExact ? `#${blocked.trip.ordinal}` : ''}`
      this.#scheduler.at({ afterUs: 0, label, run })
    }
  }

  #retryNow(blocked: BlockedStatement): void {
    const cancelTimer = this.#waiting.get(blocked)
    if (cancelTimer === undefined) return
    cancelTimer()
    this.#waiting.delete(blocked)
    if (blocked.session.isPending(blocked.statement)) this.#retry(blocked)
  }

  #findLimit(
    { session, sinceUs }: BlockedStatement,
    forLock: boolean,
  ): { readonly ms: number; readonly error?: InjectedError } {
    const { settings, transaction } = session
    // `lock_timeout` applies to each lock separately, which only a real wait shows.
    const lockAfterMs = this.#isExact ? Math.max(0, transaction.activeAtUs - sinceUs) / 1_000 : 0
    const own =
      forLock || this.#isExact
        ? settings.findWaitLimit(transaction.isSleeping ? undefined : lockAfterMs)
        : undefined
    return own ?? { ms: this.#isExact ? Infinity : BLOCKED_MS_MAX }
  }
}

/** Creates the error for a client whose suspended transaction cannot be resumed. */
export function replayFailedError(): ConnectionLostError {
  return new ConnectionLostError(
    'this transaction had to wait for another one and could not be replayed afterward',
  )
}
