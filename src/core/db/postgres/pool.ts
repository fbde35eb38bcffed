/**
 * A bounded pool of PostgreSQL connections that are opened on demand through `pg`.
 *
 * `pg.Pool` is not used, because its wait queue is unbounded and it reuses a client whose
 * transaction was left open. This pool closes any connection that is not clean when it is released,
 * and the server rolls the transaction back.
 *
 * Invariants, in addition to those of `core/db/connection.ts`:
 *   unused-connections-are-closed: An unused connection is closed within twice `IDLE_MS_MAX`, so a pool that is
 *     never closed leaves nothing behind.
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
import { CONNECT_MS_MAX, type ConnectionOptions, Connector } from './connector.ts'
import { createDedicatedPool } from './dedicated-pool.ts'
import { FailoverWatch } from './failover-watch.ts'
import { ListenConnector, type ListenOptions } from './listen-url.ts'
import { Listener } from './listener.ts'
import { Opener } from './opener.ts'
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
  readonly #opener: Opener
  readonly #keepsIdle: boolean
  #isClosed = false
  /** The fewest idle connections since the last sweep. That many were not needed in between. */
  #idleMin = 0
  #cancelSweep: (() => void) | undefined

  constructor(
    connector: Connector,
    poolSize: number,
    { direct, keepsIdle = false }: { direct?: ListenConnector | undefined; keepsIdle?: boolean },
  ) {
    this.#keepsIdle = keepsIdle
    this.#listener = new Listener(
      () => direct?.open(this.#opener.signal) ?? this.#openForListening(),
    )
    this.#connector = connector
    this.#failover = new FailoverWatch((timeoutMs) =>
      connector.open(timeoutMs, this.#opener.signal),
    )
    this.#opener = new Opener({
      description: connector.description,
      size: poolSize,
      inUse: this.#inUse,
      open: (timeoutMs) => this.#failover.open(timeoutMs),
      onOpened: (connection) => (this.#isClosed ? connection.destroy() : this.#passOn(connection)),
    })
    this.#semaphore = new Semaphore({
      name: connector.description,
      slotsMax: poolSize,
      waitersMax: WAITERS_MAX,
      timers: createNodeTimerWheel(),
    })
  }

  get hasConnection(): boolean {
    return [...this.#idle, ...this.#inUse].some(({ isAlive }) => isAlive)
  }

  async acquire(waitMsMax: number, isUrgent = false): Promise<Connection> {
    const deadline = Deadline.in(nodeClock, waitMsMax)
    await this.#semaphore.acquire(waitMsMax, isUrgent)
    const idle = this.#takeIdle()
    return idle === undefined ? this.#open(deadline, isUrgent) : this.#checkOut(idle)
  }

  listen(...subscriber: Parameters<Listener['add']>): () => void {
    return this.#isClosed ? () => undefined : this.#listener.add(...subscriber)
  }

  openDedicated(): ConnectionPool {
    // If it closed its connection, other work could take that place on a full server. Its owner always closes it.
    return createDedicatedPool(new PostgresPool(this.#connector, 1, { keepsIdle: true }), this)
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
    this.#opener.close()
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
  async #open(deadline: Deadline, isUrgent: boolean): Promise<Connection> {
    try {
      return await this.#opener.obtain(deadline, isUrgent)
    } catch (error) {
      this.#semaphore.release()
      throw error
    }
  }

  /** Returns `undefined` behind a pooler (no-listening-behind-a-pooler in `listener.ts`). */
  async #openForListening(): Promise<PgConnection | undefined> {
    const connection = await this.#failover.open(CONNECT_MS_MAX)
    if (connection.session?.isPooled !== true) return connection
    connection.endInBackground()
    return undefined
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
    else this.#passOn(connection)
    this.#opener.advance()
    this.#semaphore.release()
  }

  /** Gives a free connection to a caller that waits for a new one, or else keeps it. */
  #passOn(connection: PgConnection): void {
    const give = this.#opener.takeCaller()
    if (give !== undefined) return give(this.#checkOut(connection))
    this.#idle.push(connection)
    this.#scheduleSweep()
  }

  #scheduleSweep(): void {
    if (this.#cancelSweep !== undefined || this.#idle.length === 0 || this.#keepsIdle) return
    this.#idleMin = this.#idle.length
    this.#cancelSweep = afterUnref(IDLE_MS_MAX, () => this.#closeUnused())
  }

  #closeUnused(): void {
    this.#cancelSweep = undefined
    for (const connection of this.#idle.splice(0, this.#idleMin)) connection.endInBackground()
    this.#scheduleSweep()
  }
}
