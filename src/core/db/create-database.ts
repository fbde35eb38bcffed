/**
 * Implements `Database` on top of a connection pool: PGlite, PostgreSQL or the simulator's.
 *
 * A conflict (a serialization failure or a deadlock) is transient and has no effect, so the whole
 * transaction is retried here, where the deadline is known. All other errors are passed to the
 * caller, because the edge's policy decides whether to retry them.
 *
 * Invariants, in addition to those of `database.ts`:
 *   work-commits-at-most-once: `work` runs at most `ATTEMPTS_MAX` times and commits at most once.
 *   transactions-forbid-direct-database-use: Inside `work`, using any `Database` directly throws
 *     (`transaction-context.ts`).
 */
import { Deadline } from '../base/time/deadline.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Rows } from '../model/executor.ts'
import type { World } from '../base/world/world.ts'
import { sleep } from '../base/world/wait.ts'
import { exponentialBackoffMs } from '../base/async/exponential-backoff.ts'
import { attemptTransaction, type AttemptResult, attemptStatements } from './transaction.ts'
import type { Connection, ConnectionPool, Statement } from './connection.ts'
import { ConnectionShare } from './connection-share.ts'
import type { Database, Transaction, TransactionOptions, StandaloneOptions } from './database.ts'
import { DEFAULT_SCHEMA } from './framework-schema.ts'
import { PooledConnection } from './pooled-connection.ts'
import { recoverFromRestore } from './restore.ts'
import { databaseError, isUncheckedServer } from './sqlstate.ts'
import { runStandalone } from './migrations/standalone-statement.ts'
import { assertOutsideTransaction } from './transaction-context.ts'

/** Maximum attempts per transaction. Five consecutive conflicts indicate sustained contention. */
const ATTEMPTS_MAX = 5

/**
 * Upper bound of the first backoff in ms, about the length of a short transaction. It doubles on
 * each retry.
 */
const BACKOFF_MS_BASE = 10

const QUERY_TIMEOUT_MS_DEFAULT = 5_000

/**
 * Creates a `Database` that takes ownership of `connections`. Closing the database closes the pool.
 * Databases on the same pool must have the same `share`.
 */
export function openDatabase(
  connections: ConnectionPool,
  world: Pick<World, 'clock' | 'timers' | 'random'>,
  share: ConnectionShare = new ConnectionShare(connections.usage?.().max, world.timers),
): Database {
  return new PooledDatabase(connections, world, share)
}

class PooledDatabase implements Database {
  readonly '~schema' = DEFAULT_SCHEMA
  readonly exclusive: boolean
  readonly isServer: boolean
  readonly notifiesItself: boolean
  readonly share: ConnectionShare
  readonly #connections: ConnectionPool
  readonly #world: Pick<World, 'clock' | 'timers' | 'random'>

  constructor(
    connections: ConnectionPool,
    world: Pick<World, 'clock' | 'timers' | 'random'>,
    share: ConnectionShare,
  ) {
    this.share = share
    this.exclusive = connections.exclusive
    this.isServer = connections.isServer === true
    this.notifiesItself = connections.exclusive && connections.listen !== undefined
    this.#connections = connections
    this.#world = world
  }

  async query<Row = Record<string, unknown>>(
    text: string,
    params?: readonly unknown[],
    options?: { readonly timeoutMs?: number },
  ): Promise<Rows<Row>> {
    const [rows] = await this.queryAll([{ text, params: params ?? [] }], options)
    // The caller wrote the statement and specifies its row type.
    return rows as Rows<Row>
  }

  queryAll(
    statements: readonly Statement[],
    options?: { readonly timeoutMs?: number; readonly isAtomic?: boolean },
  ): Promise<readonly Rows<unknown>[]> {
    const timeoutMs = options?.timeoutMs ?? QUERY_TIMEOUT_MS_DEFAULT
    // A server runs a pipeline in an implicit transaction.
    const isExplicit = options?.isAtomic === true && !this.isServer
    return this.#run({ timeoutMs }, (pooled, deadline) =>
      attemptStatements(pooled, deadline, statements, isExplicit),
    )
  }

  async runStandalone(
    text: string,
    { timeoutMs, isQualified = false }: StandaloneOptions,
  ): Promise<void> {
    assertOutsideTransaction('the database')
    const deadline = Deadline.in(this.#world.clock, timeoutMs)
    const connection = await this.#acquire(deadline)
    await runStandalone(
      new PooledConnection(connection, deadline, this.#world.timers),
      text,
      isQualified,
    )
  }

  transaction<T>(options: TransactionOptions, work: (tx: Transaction) => Promise<T>): Promise<T> {
    return this.#run(options, (pooled, deadline) =>
      attemptTransaction(pooled, deadline, options, work),
    )
  }

  /**
   * Retries until the transaction commits, fails with a non-retryable error, or runs out of
   * attempts or time.
   */
  async #run<T>(
    { timeoutMs, connectTimeoutMs, share: claim }: TransactionOptions,
    runAttempt: (pooled: PooledConnection, deadline: Deadline) => Promise<AttemptResult<T>>,
  ): Promise<T> {
    assertOutsideTransaction('the database')
    const { clock, timers, random } = this.#world
    let deadline = Deadline.in(clock, timeoutMs)
    // Work that started with little time left would use a connection and then fail.
    const entered = claim && this.share.enter(claim, connectTimeoutMs ?? timeoutMs / 2)
    const leave = entered instanceof Promise ? await entered : entered
    if (connectTimeoutMs !== undefined) deadline = Deadline.in(clock, connectTimeoutMs)
    try {
      for (let attempts = 1; ; attempts += 1) {
        const connection = await this.#acquire(deadline)
        if (attempts === 1 && connectTimeoutMs !== undefined)
          deadline = Deadline.in(clock, timeoutMs)
        const result = await runAttempt(
          new PooledConnection(connection, deadline, timers),
          deadline,
        )
        if (result.outcome === 'committed') return result.value
        // If the check fails, so does the next attempt. The host's own check reports the reason.
        if (isUncheckedServer(result.error))
          await recoverFromRestore(this, deadline.remainingMs()).catch(() => undefined)
        const waitMs = random.float() * exponentialBackoffMs(BACKOFF_MS_BASE, attempts - 1)
        const shouldRetry =
          result.isRetryable && attempts < ATTEMPTS_MAX && waitMs < deadline.remainingMs()
        if (!shouldRetry) throw result.error
        await sleep(timers, waitMs)
      }
    } finally {
      leave?.()
    }
  }

  listen(
    ...subscriber: Parameters<NonNullable<ConnectionPool['listen']>>
  ): (() => void) | undefined {
    return this.#connections.listen?.(...subscriber)
  }

  openDedicated(): Database | undefined {
    const connections = this.#connections.openDedicated?.()
    return connections && openDatabase(connections, this.#world)
  }

  async close(): Promise<void> {
    await this.#connections.close()
  }

  #acquire(deadline: Deadline): Promise<Connection> {
    const waitMs = deadline.remainingMs()
    if (waitMs > 0) return this.#connections.acquire(waitMs).catch(throwDatabaseError)
    throw new HoldfastError('HF_DEADLINE_EXPIRED', {
      detail: 'the deadline expired before the transaction could begin',
    })
  }
}

function throwDatabaseError(error: unknown): never {
  throw databaseError(error)
}
