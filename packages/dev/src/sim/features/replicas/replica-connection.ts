/**
 * The connections of services and programs to a simulated streaming replica.
 *
 * A replica's transaction does not keep the shared backend between its statements. Each statement
 * runs in a transaction of its own, after the settings that preceded it have been repeated.
 *
 * Invariants:
 *   replica-snapshots-follow-isolation-level: Under READ COMMITTED, a statement sees the replica's position when it
 *     runs. Under REPEATABLE READ, it sees that of the transaction's first query.
 *   replica-rejects-writes: Writes fail with SQLSTATE 25006, and SERIALIZABLE with 0A000, as on a hot standby.
 */
import {
  type Connection,
  type ConnectionPool,
  HoldfastError,
  type RowMode,
  type Rows,
  sleep,
  type WalState,
} from 'holdfast/internal'
import { never } from '../../kernel/current-process.ts'
import { classifyStatement } from '../../database/classify-statement.ts'
import { buildRaiseSql, type InjectedError } from '../../database/sql-error.ts'
import { ConnectionLostError, messageOf } from '../../database/statement.ts'
import { hashResult, type QueryResult } from '../../database/transaction-state.ts'
import type { Faults } from '../../kernel/faults/fault.ts'
import type { Incarnation } from '../../kernel/process.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import { findStatementOrigin } from '../../database/statement-origin.ts'
import type { Query } from '../../database/postgres.ts'
import type { Commit } from './commit-log.ts'
import type { StreamingReplica } from './streaming-replica.ts'

/** What all connections to one replica share. */
export interface ReplicaServer {
  readonly replica: StreamingReplica
  readonly scheduler: Scheduler
  readonly faults: Faults
  /** True if `sql-error` may cancel queries with a recovery conflict. */
  readonly hasConflicts: boolean
  /** Called after each query, with the position that it saw. */
  readonly onRead?: (query: Query, view: Commit) => void
  /** The number of statements so far, which names the faults. */
  statements: number
}

/** The one-way latency to a replica, in microseconds. */
const LATENCY_US = 300

/** The polling interval and the time limit when waiting for the backend, in microseconds. */
const POLL_US = 1_000
const WAIT_US_MAX = 5_000_000

/** Scales up `sql-error`, because a replica runs far fewer statements than a primary. */
const CONFLICT_WEIGHT = 4

const RECOVERY_CONFLICT: InjectedError = {
  code: '40001',
  message: 'canceling statement due to conflict with recovery',
  affectsReads: true,
}

const NOT_SERIALIZABLE: InjectedError = {
  code: '0A000',
  message: 'cannot use serializable mode in a hot standby',
  affectsReads: true,
}

const NO_ROWS: QueryResult = { rows: [], rowCount: 0 }

/** The result of a request that must be tried again, because the backend is in use. */
const BUSY = Symbol('busy')

/** Creates one process's pool of connections to a replica. */
export function createReplicaPool(server: ReplicaServer, client: Incarnation): ConnectionPool {
  return {
    exclusive: false,
    acquire: () => connectToReplica(server, client),
    close: async () => {},
  }
}

/** Opens one connection. @throws HF_DB_UNREACHABLE while the replica is down. */
export async function connectToReplica(
  server: ReplicaServer,
  client: Incarnation,
): Promise<ReplicaConnection> {
  if (client.isDead) return never()
  if (!server.replica.isDown) return new ReplicaConnection(server, client)
  await sleep(client.world.timers, (2 * LATENCY_US) / 1_000)
  throw new HoldfastError('HF_DB_UNREACHABLE', {
    detail: `cannot connect to the replica '${server.replica.name}': it is down`,
  })
}

interface Transaction {
  readonly isRepeatableRead: boolean
  /** The statements that changed a setting, such as the tenant for row-level security. */
  readonly settings: Query[]
  view?: Commit
}

/** One connection to a replica. */
export class ReplicaConnection implements Connection {
  readonly #server: ReplicaServer
  readonly #client: Incarnation
  readonly #restarts: number
  #transaction: Transaction | undefined
  #isReleased = false

  constructor(server: ReplicaServer, client: Incarnation) {
    this.#server = server
    this.#client = client
    this.#restarts = server.replica.restarts
  }

  get isInTransaction(): boolean {
    return this.#transaction !== undefined
  }

  /** Runs one statement in a round trip of its own. */
  run(query: Query): Promise<QueryResult> {
    return this.#send((ordinal) => this.#execute(query, ordinal))
  }

  async query<Row>(
    text: string,
    params: readonly unknown[] = [],
    shape?: RowMode,
  ): Promise<Rows<Row>> {
    // As with any driver, the row type is the caller's unchecked claim.
    return (await this.run({ text, params, shape })) as Rows<Row>
  }

  async script(text: string): Promise<void> {
    await this.run({ text, params: undefined })
  }

  async readWal(): Promise<WalState> {
    return this.#send(() => this.#server.replica.walState)
  }

  release(): void {
    this.#isReleased = true
    this.#endTransaction()
  }

  /** Makes one round trip. `serve` runs on the replica, and is repeated while it returns `BUSY`. */
  #send<T>(serve: (ordinal: number) => T | typeof BUSY): Promise<T> {
    if (this.#client.isDead) return never()
    const { replica, scheduler, faults } = this.#server
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    const ordinal = Math.max(this.#server.statements, faults.firstOrdinal)
    this.#server.statements = ordinal + 1
    const giveUpAtUs = scheduler.nowUs + WAIT_US_MAX
    const label = `${replica.name}#${ordinal}`
    const reply = (run: () => void): void =>
      void scheduler.at({ afterUs: LATENCY_US, actor: this.#client, label: `reply ${label}`, run })
    const attempt = (): void => {
      try {
        const isBroken =
          this.#isReleased || this.#client.isDead || replica.restarts !== this.#restarts
        if (isBroken) throw new ConnectionLostError()
        const result = serve(ordinal)
        if (result !== BUSY) return reply(() => resolve(result))
        if (scheduler.nowUs >= giveUpAtUs)
          throw new ConnectionLostError('a transaction kept the backend that the replica shares')
        scheduler.at({ afterUs: POLL_US, label: `statement ${label}`, run: attempt })
      } catch (error) {
        if (error instanceof ConnectionLostError) this.#endTransaction()
        reply(() => reject(error))
      }
    }
    scheduler.at({ afterUs: LATENCY_US, label: `statement ${label}`, run: attempt })
    return promise
  }

  #execute(query: Query, ordinal: number): QueryResult | typeof BUSY {
    const { replica, faults, hasConflicts } = this.#server
    const info = classifyStatement(query.text)
    const isSavepoint = /^\s*(?:savepoint|release)\b/i.test(query.text) || info.rollsBackToSavepoint
    if (isSavepoint) return NO_ROWS
    if (info.ends || (info.begins && !info.isSerializable)) {
      this.#endTransaction()
      if (info.begins) this.#transaction = { isRepeatableRead: info.isRepeatableRead, settings: [] }
      return NO_ROWS
    }
    const view = this.#takeView()
    if (view === BUSY) return BUSY
    if (info.isSerializable) return this.#read(view, query, NOT_SERIALIZABLE)
    const isCanceled =
      hasConflicts &&
      !info.isControl &&
      faults.maybeInject('sql-error', replica.name, ordinal, CONFLICT_WEIGHT)
    const result = this.#read(view, query, isCanceled ? RECOVERY_CONFLICT : undefined)
    if (info.isControl) this.#transaction?.settings.push(query)
    this.#server.onRead?.(query, view)
    return result
  }

  /**
   * Frees the backend, and returns the position that the next statement sees
   * (replica-snapshots-follow-isolation-level).
   */
  #takeView(): Commit | typeof BUSY {
    const { replica } = this.#server
    const transaction = this.#transaction
    if (!replica.log.server.tryMakeIdle()) return BUSY
    if (transaction?.isRepeatableRead !== true) return replica.view
    if (transaction.view === undefined && !replica.log.retain(this)) return BUSY
    transaction.view ??= replica.view
    return transaction.view
  }

  #read(view: Commit, query: Query, injected: InjectedError | undefined): QueryResult {
    const { replica, scheduler } = this.#server
    const note = (outcome: string): void => {
      const detail = `${classifyStatement(query.text).summary} -> ${outcome}`
      scheduler.note(`db:${replica.name}`, 'sql', detail, () => findStatementOrigin(query))
    }
    const actual = injected ? { text: buildRaiseSql(injected), params: undefined } : query
    try {
      const result = replica.log.read(view, this.#transaction?.settings ?? [], actual)
      const isStale = replica.log.findFirstMissing(view) !== undefined
      note(`${hashResult(result)}${isStale ? ' (stale)' : ''}`)
      return result
    } catch (error) {
      note(`failed: ${messageOf(error)}`)
      throw error
    }
  }

  #endTransaction(): void {
    this.#transaction = undefined
    this.#server.replica.log.release(this)
  }
}
