/**
 * Runs one read-only transaction on a replica, between two readings of the replica's state.
 *
 * Invariants:
 *   readings-are-inside-the-transaction: Both readings are inside the transaction, so they describe the server that ran
 *     it, even behind a pooler or a load balancer. They add no round trip.
 *   first-reading-precedes-the-handler: The first reading precedes the handler's statements. If it is not accepted, the
 *     handler gets no rows.
 *   last-reading-follows-the-handler: The last reading follows them, so it includes everything that the handler saw.
 *   replica-failures-end-the-read: A failure that the primary would not have had ends the read, even if the handler
 *     catches it.
 */
import type { Connection, ConnectionPool, Statement } from '../../core/db/connection.ts'
import { databaseError, isStalePreparedStatement } from '../../core/db/sqlstate.ts'
import { openDatabase } from '../../core/db/create-database.ts'
import { runTogether } from '../../core/db/pooled-connection.ts'
import type { Transaction, TransactionOptions } from '../../core/db/database.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Rows } from '../../core/model/executor.ts'
import type { ReplicaWorld } from './server-probe.ts'
import { readStateBetween, type ServerState, type StateParts } from './server-state.ts'

/** Why a replica did not serve a query. */
export type Miss = 'behind' | 'unavailable' | 'conflict'

/** The result of a read. `state` is unset if the handler ran no statement. */
export type ReplicaResult<T> =
  | { readonly miss: undefined; readonly value: T; readonly state: ServerState | undefined }
  | { readonly miss: Miss }

/** How one read checks its replica. */
export interface ReadChecks {
  readonly parts: StateParts
  /** Judges the first reading. Without it, that reading is not taken. */
  readonly acceptsFirst: ((state: ServerState) => boolean) | undefined
  readonly acceptsLast: (state: ServerState) => boolean
}

/** The longest wait for a connection. It leaves time to ask the primary. */
const ACQUIRE_MS_MAX = 1_000

/**
 * The SQLSTATEs with which a standby refuses what a read-only transaction may do on the primary: read
 * an unlogged table, get a transaction ID, or call a WAL function.
 */
const REFUSED_BY_STANDBY = new Set<unknown>(['0A000', '25006', '55000'])

/** The handler may have switched to a role that cannot read the heartbeat. */
const RESET_ROLE: Statement = {
  text: `select set_config('role', null, true)`,
  params: [],
  isPlannedOnce: true,
}

/** Runs `work` on the replica. @throws what `work` throws, unless the replica is the cause. */
export async function readOnReplica<T>(
  pool: ConnectionPool,
  world: ReplicaWorld,
  { checks, options }: { readonly checks: ReadChecks; readonly options: TransactionOptions },
  work: (tx: Transaction) => Promise<T>,
): Promise<ReplicaResult<T>> {
  const read = new CheckedRead(pool, checks)
  try {
    const value = await openDatabase(read, world).transaction(options, work)
    return read.miss === undefined
      ? { miss: undefined, value, state: read.last }
      : { miss: read.miss }
  } catch (error) {
    if (read.miss === undefined) throw error
    return { miss: read.miss }
  }
}

/** A view of the replica's pool for one transaction. */
class CheckedRead implements ConnectionPool {
  readonly exclusive = false
  miss: Miss | undefined
  last: ServerState | undefined
  readonly #pool: ConnectionPool
  readonly #checks: ReadChecks

  constructor(pool: ConnectionPool, checks: ReadChecks) {
    this.#pool = pool
    this.#checks = checks
  }

  async acquire(waitMsMax: number): Promise<Connection> {
    const connection = await this.#pool
      .acquire(Math.min(ACQUIRE_MS_MAX, waitMsMax / 2))
      .catch(() => this.#fail('unavailable'))
    let hasBegun = false
    return {
      schema: connection.schema,
      address: connection.address,
      query: (...args) => connection.query(...args),
      script: (text) => connection.script(text),
      release: (options) => connection.release(options),
      runPipelined: async <Row>(statements: readonly Statement[], completed: Rows<Row>[] = []) => {
        if (this.miss !== undefined) this.#fail(this.miss)
        const isFirst = !hasBegun
        hasBegun = true
        try {
          return await this.#send<Row>(connection, statements, { isFirst, completed })
        } catch (error) {
          const miss = this.miss ?? classifyFailure(error)
          if (miss === undefined) throw error
          return this.#fail(miss)
        }
      },
    }
  }

  async close(): Promise<void> {}

  async #send<Row>(
    connection: Connection,
    statements: readonly Statement[],
    { isFirst, completed }: { readonly isFirst: boolean; readonly completed: Rows<Row>[] },
  ): Promise<readonly Rows<Row>[]> {
    const { parts, acceptsFirst, acceptsLast } = this.#checks
    if (statements.at(-1)?.text === 'commit') {
      const [before, commit] = [[...statements.slice(0, -1), RESET_ROLE], statements.slice(-1)]
      const { state, results } = await readStateBetween<Row>(connection, parts, before, commit)
        // These are not the handler's statements, so the primary may succeed whatever the error is.
        .catch(() => this.#fail('unavailable'))
      if (!acceptsLast(state)) this.#fail('behind')
      this.last = state
      return results.toSpliced(-2, 1)
    }
    if (!isFirst || acceptsFirst === undefined)
      return runTogether(connection, statements, completed)
    // If a statement fails, the replica is unchecked. No result is reported, which ends the transaction.
    const [begin, rest] = [statements.slice(0, 1), statements.slice(1)]
    const { state, results } = await readStateBetween<Row>(connection, parts, begin, rest)
    if (!acceptsFirst(state)) this.#fail('behind')
    return results
  }

  /** The code is one after which the transaction is not retried on the same server. */
  #fail(miss: Miss): never {
    this.miss ??= miss
    throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the replica cannot serve this query' })
  }
}

/** Returns `undefined` for an error that is not specific to the replica. */
function classifyFailure(error: unknown): Miss | undefined {
  if (isStalePreparedStatement(error)) return undefined
  const { code } = databaseError(error)
  // Recovery cancels a statement with 40001 or 40P01, and holds the locks that the primary took.
  if (code === 'HF_DB_CONFLICT' || code === 'HF_DB_LOCK_TIMEOUT') return 'conflict'
  const isUnsupported = REFUSED_BY_STANDBY.has(Reflect.get(Object(error), 'code'))
  return code === 'HF_DB_UNREACHABLE' || isUnsupported ? 'unavailable' : undefined
}
