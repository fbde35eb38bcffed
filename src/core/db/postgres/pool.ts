/**
 * A bounded pool of PostgreSQL connections that are opened on demand through `pg`.
 *
 * `pg.Pool` is not used, because its wait queue is unbounded and it reuses a client whose
 * transaction was left open. This pool closes any connection that is not clean when it is released,
 * and the server rolls the transaction back.
 *
 * Invariants, in addition to those of `core/db/connection.ts`:
 *   unused-connections-are-closed: An unused connection is closed within twice `IDLE_MS_MAX`, unless it is the last
 *     one.
 *   full-server-makes-callers-wait: If the server allows no further connection, the caller waits for one that the pool
 *     has. A dedicated pool borrows one from the pool that has opened it.
 */
import pg from 'pg'
import type { Connection, ConnectionPool } from '../connection.ts'
import { POOL_SIZE_DEFAULT } from '../connection-share.ts'
import { Deadline } from '../../base/time/deadline.ts'
import { assertKnownOptions } from '../../model/options.ts'
import {
  afterUnref,
  createNodeTimerWheel,
  nodeClock,
  sleepInRealTime,
} from '../../base/world/node.ts'
import { observeLoadedPg, observePg } from '../sql-clients/pg-driver.ts'
import { checkout, type PgConnection } from './connection.ts'
import { ConnectionLimitError } from './connection-errors.ts'
import { CONNECT_MS_MAX, type ConnectionOptions, Connector } from './connector.ts'
import { FailoverWatch } from './failover-watch.ts'
import { ListenConnector, type ListenOptions } from './listen-url.ts'
import { Listener } from './listener.ts'
import { Semaphore } from './semaphore.ts'

export { ensureDatabase } from './ensure-database.ts'

/** The location of the server and the size of the pool. */
export interface PostgresOptions extends ConnectionOptions {
  /**
   * The maximum number of open connections.
   *
   * @defaultValue 10
   */
  readonly poolSize?: number | undefined
  /** Where to receive notifications. @defaultValue `url`, unless it leads to a pooler */
  readonly listen?: ListenOptions | undefined
}

/** The maximum number of callers waiting for a connection. Further callers fail immediately. */
const WAITERS_MAX = 1_000

/** A connection that is unused for this long is closed, as in `pg.Pool`. */
const IDLE_MS_MAX = 10_000

/** How long the pool stays smaller after the server has refused a connection (full-server-makes-callers-wait). */
const REFUSED_SLOT_MS = 1_000

/** How long `close` waits for connections that are still in use, in milliseconds. */
const CLOSE_MS_MAX = 5_000
const CLOSE_POLL_MS = 10

/** Creates a PostgreSQL connection pool. No connection is opened until the first `acquire`. */
export function connectPostgres(options: PostgresOptions): ConnectionPool {
  assertKnownOptions('connectPostgres', options, [
    'url',
    'poolSize',
    'credentials',
    'schemaName',
    'driver',
    'listen',
  ])
  observePg(pg)
  observeLoadedPg()
  const connector = new Connector(options)
  const direct = options.listen && new ListenConnector(connector, options, options.listen)
  return new PostgresPool(connector, options.poolSize ?? POOL_SIZE_DEFAULT, { direct })
}

class PostgresPool implements ConnectionPool {
  readonly exclusive = false
  readonly isServer = true
  readonly #connector: Connector
  readonly #failover: FailoverWatch
  readonly #semaphore: Semaphore
  readonly #idle: PgConnection[] = []
  readonly #inUse = new Set<PgConnection>()
  readonly #listener: Listener
  readonly #lender: ConnectionPool | undefined
  #isClosed = false
  #opening = 0
  /** The fewest idle connections since the last sweep. That many were not needed in between. */
  #idleMin = 0
  #cancelSweep: (() => void) | undefined

  constructor(
    connector: Connector,
    poolSize: number,
    { lender, direct }: { lender?: ConnectionPool; direct?: ListenConnector | undefined },
  ) {
    this.#listener = new Listener(() => direct?.open() ?? this.#failover.open(CONNECT_MS_MAX))
    this.#lender = lender
    this.#connector = connector
    this.#failover = new FailoverWatch((timeoutMs) => connector.open(timeoutMs))
    this.#semaphore = new Semaphore({
      name: connector.description,
      slotsMax: poolSize,
      waitersMax: WAITERS_MAX,
      timers: createNodeTimerWheel(),
    })
  }

  async acquire(waitMsMax: number): Promise<Connection> {
    const deadline = Deadline.in(nodeClock, waitMsMax)
    await this.#semaphore.acquire(waitMsMax)
    const idle = this.#takeIdle()
    return idle === undefined ? this.#open(deadline) : this.#checkOut(idle)
  }

  listen(channel: string, onNotification: (payload: string) => void): () => void {
    return this.#listener.add(channel, onNotification)
  }

  openDedicated(): ConnectionPool {
    return new PostgresPool(this.#connector, 1, { lender: this })
  }

  usage(): ReturnType<Semaphore['usage']> {
    return this.#semaphore.usage()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#failover.stop()
    this.#cancelSweep?.()
    this.#listener.close()
    this.#semaphore.close()
    for (const connection of this.#idle.splice(0)) {
      this.#inUse.add(connection)
      // `end` never settles if the connection was lost without notice, so the wait below is
      // bounded.
      void Promise.allSettled([connection.end()]).then(() => this.#inUse.delete(connection))
    }
    // An application's test may have replaced the global timers and clocks, which must not stop the shutdown.
    for (let ms = 0; this.#inUse.size > 0 && ms < CLOSE_MS_MAX; ms += CLOSE_POLL_MS)
      await sleepInRealTime(CLOSE_POLL_MS)
    for (const connection of this.#inUse) connection.destroy()
  }

  /** The caller must hold a slot. */
  async #open(deadline: Deadline): Promise<Connection> {
    this.#opening += 1
    try {
      const opened = this.#failover.open(deadline.remainingMs())
      return this.#checkOut(await opened.finally(() => (this.#opening -= 1)))
    } catch (error) {
      const others = this.#opening + this.#idle.length + this.#inUse.size
      const next = others > 0 ? this : this.#lender
      if (next === this && error instanceof ConnectionLimitError)
        afterUnref(REFUSED_SLOT_MS, () => this.#semaphore.release())
      else this.#semaphore.release()
      if (next === undefined || !(error instanceof ConnectionLimitError)) throw error
      // The refusal explains a failure better than the wait that follows it.
      return next.acquire(deadline.remainingMs()).catch(() => Promise.reject(error))
    }
  }

  #checkOut(connection: PgConnection): Connection {
    this.#inUse.add(connection)
    this.#failover.onCheckout(connection)
    return checkout(connection, (options) => this.#release(connection, options.broken))
  }

  /**
   * Takes the most recently used connection, because its server process has warm caches. This also
   * leaves surplus connections idle, so that they can time out.
   */
  #takeIdle(): PgConnection | undefined {
    for (;;) {
      const connection = this.#idle.pop()
      this.#idleMin = Math.min(this.#idleMin, this.#idle.length)
      if (connection === undefined || connection.isAlive) return connection
    }
  }

  #release(connection: PgConnection, isBroken: boolean): void {
    this.#inUse.delete(connection)
    this.#failover.onRelease(connection, isBroken)
    if (isBroken || this.#isClosed || !connection.isClean) connection.destroy()
    else if (connection.prepared?.isRetired === true) connection.endInBackground()
    else this.#idle.push(connection)
    this.#semaphore.release()
    this.#scheduleSweep()
  }

  #scheduleSweep(): void {
    if (this.#cancelSweep !== undefined || this.#idle.length < 2) return
    this.#idleMin = this.#idle.length
    this.#cancelSweep = afterUnref(IDLE_MS_MAX, () => this.#closeUnused())
  }

  /** The last connection stays open, so that the next request or lease renewal does not wait. */
  #closeUnused(): void {
    this.#cancelSweep = undefined
    const count = Math.min(this.#idleMin, this.#idle.length - 1)
    for (const connection of this.#idle.splice(0, count)) connection.endInBackground()
    this.#scheduleSweep()
  }
}
