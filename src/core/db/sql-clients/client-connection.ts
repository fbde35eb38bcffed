/**
 * Presents one transaction of the application's client as a `Connection`, by keeping the client's callback waiting.
 *
 * The client has already sent BEGIN. COMMIT lets the callback return, and ROLLBACK makes it throw.
 *
 * Invariants:
 *   client-commits-only-on-request: The client commits only after `query('commit')`. Every other end of the connection
 *     rolls back.
 *   only-server-errors-have-sqlstates: An error has a SQLSTATE only if the server has reported it for that statement,
 *     so any other failure of the COMMIT has an unknown outcome (failed-commit-may-be-unknown in `../transaction.ts`).
 *   server-decides-the-commit: The server decides whether the transaction has committed. A library reports success for
 *     the COMMIT of an aborted transaction, and reports the error of a hook that ran after a real one.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import type { Rows } from '../../model/executor.ts'
import { type Connection, NO_ROWS } from '../connection.ts'
import { findServerError } from './client-errors.ts'
import type { ClientSession } from './client-session.ts'
import { EndedByCallbackError } from './commit-guard.ts'
import type { ClientLimits } from './library.ts'
import { type ClientTransaction, openTransaction } from './open-transaction.ts'
import type { ClientAdapter } from '../database.ts'

/** The SQLSTATE of every statement in an aborted transaction. */
export const ABORTED_SQLSTATE = '25P02'

const INTERNAL_ERROR_SQLSTATE = 'XX000'

/** Matches the errors of postgres.js 4 and Kysely for a COMMIT that became a ROLLBACK. Kysely has changed its message. */
const NOTICED_ROLLBACK = /rolled back|^AbortedTransactionError/i

/** What the client's callback receives, and a function that runs in its async context. */
interface Opened extends ClientTransaction {
  readonly inCallback: <T>(work: () => T) => T
}

/** Where Holdfast's own connections lead. */
export type Place = Pick<ClientConnection, 'schema' | 'address'>

/** One transaction. The constructor asks the client to begin it. */
export class ClientConnection implements Connection {
  readonly schema: string
  readonly address: string | undefined
  /** Rejects with the library's error if the transaction could not begin. */
  readonly opened: Promise<Opened>
  /** Set once the transaction has begun. */
  session: ClientSession | undefined
  /** Runs after Holdfast's last write. */
  beforeCommit: (() => Promise<unknown>) | undefined
  /** Asks the server for the outcome (server-decides-the-commit). Without it, the library is believed. */
  readStatus: (() => Promise<unknown>) | undefined
  /** Receives an error that the client has thrown although it has committed, such as that of its own hook. */
  onErrorAfterCommit: ((error: unknown) => void) | undefined
  /** See `ClientHost.awaitCommits`. */
  awaitCommits: (() => Promise<void>) | undefined
  readonly #adapter: ClientAdapter | undefined
  readonly #decision = Promise.withResolvers<'commit' | 'rollback'>()
  /** Resolves when the client is done, with its error if it has one. */
  readonly #ended: Promise<{ readonly error: unknown } | undefined>
  #hasEnded = false
  #hasCommitted = false

  constructor(
    db: unknown,
    limits: ClientLimits,
    { schema, address }: Place,
    adapter?: ClientAdapter,
  ) {
    this.#adapter = adapter
    const opened = Promise.withResolvers<Opened>()
    this.schema = schema
    this.address = address
    this.opened = opened.promise
    this.#ended = openTransaction(db, limits, async (transaction) => {
      this.session = transaction.gate.session
      opened.resolve({ ...transaction, inCallback: AsyncLocalStorage.snapshot() })
      if ((await this.#decision.promise) === 'rollback') throw new Error('Holdfast rolls back')
      await this.beforeCommit?.()
    }).then(
      () => void (this.#hasEnded = true),
      (error: unknown) => {
        this.#hasEnded = true
        opened.reject(error)
        return { error }
      },
    )
  }

  get hasCommitted(): boolean {
    return this.#hasCommitted
  }

  async query<Row>(text: string, params: readonly unknown[] = []): Promise<Rows<Row>> {
    if (text === 'commit') return this.#commit()
    const { executor } = await this.opened
    if (this.#hasEnded) return this.#rejectAtEnd()
    try {
      // postgres.js never answers a statement on a connection that it has closed.
      return await Promise.race([executor.query<Row>(text, params), this.#rejectAtEnd()])
    } catch (error) {
      throw isHoldfastError(error)
        ? error
        : (this.findServerError(error) ?? connectionLostError(error))
    }
  }

  /** Like `findServerError`, with the SQLSTATE that a single server would report. */
  findServerError(thrown: unknown): Error | undefined {
    const error = findServerError(thrown)
    // This is how a pooler reports that it ends the connection. PostgreSQL's own errors name a routine.
    if (error?.code === INTERNAL_ERROR_SQLSTATE && Object(error).routine === undefined)
      return undefined
    this.#adapter?.normalizeError(error)
    return error
  }

  /** The only scripts of a transaction are its BEGIN and its ROLLBACK. */
  async script(text: string): Promise<void> {
    if (text !== 'rollback') return
    this.release()
    await this.#ended
  }

  release(): void {
    // postgres.js gives up when its connection closes. It would send a later ROLLBACK in another caller's transaction.
    if (!this.#hasEnded) this.#decision.resolve('rollback')
  }

  async #rejectAtEnd(): Promise<never> {
    const error = (await this.#ended)?.error
    const isMistake =
      error instanceof EndedByCallbackError || isHoldfastError(error, 'HF_CONFIG_INVALID')
    throw isMistake ? error : connectionLostError(error)
  }

  async #commit(): Promise<Rows<never>> {
    if (!this.#hasEnded) this.#decision.resolve('commit')
    const failure = await this.#ended
    const expected = failure === undefined ? 'committed' : 'aborted'
    const status = await (this.readStatus?.().catch(() => undefined) ?? expected)
    if (status === 'committed') {
      this.#hasCommitted = true
      if (failure !== undefined) this.onErrorAfterCommit?.(failure.error)
      await this.awaitCommits?.()
      return NO_ROWS
    }
    if (status !== 'aborted') throw connectionLostError(failure?.error)
    // Kysely and postgres.js 4 notice that the server has answered COMMIT with ROLLBACK, and the others do not.
    if (failure === undefined || NOTICED_ROLLBACK.test(String(failure.error)))
      throw abortedError(
        'a statement that was not awaited has failed, so the server has rolled back',
      )
    if (isHoldfastError(failure.error))
      throw abortedError(`${failure.error.message}. ${failure.error.fix}`)
    throw this.findServerError(failure.error) ?? connectionLostError(failure.error)
  }
}

/**
 * The error of a COMMIT whose rollback the server has confirmed. Its SQLSTATE says that the outcome is known
 * (only-server-errors-have-sqlstates).
 */
function abortedError(message: string): Error {
  return Object.assign(new Error(message), { code: ABORTED_SQLSTATE })
}

/** Drivers report a closed connection in many ways, most of them without a code. */
function connectionLostError(cause: unknown): HoldfastError {
  return new HoldfastError('HF_DB_UNREACHABLE', {
    detail: 'the client of `db` has lost its connection',
    effect: 'none',
    cause,
  })
}
