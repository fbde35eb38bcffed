/**
 * A bounded pool of PostgreSQL connections that are opened on demand through `pg`.
 *
 * `pg.Pool` is not used, because its wait queue is unbounded and it reuses a client whose
 * transaction was left open. This pool closes any connection that is not clean when it is released,
 * and the server rolls the transaction back.
 *
 * Invariants: N1 to N3 of `db/connection.ts`, and
 *   G1. No error message or cause contains the password.
 */
import { Socket } from 'node:net'
import { Client } from 'pg'
import { HoldfastError } from '../../errors/index.ts'
import { type Connection, type ConnectionPool, databaseError } from '../../db/index.ts'
import { nodeClock, nodeTimers, sleep } from '../../world/index.ts'
import { checkout, PgConnection } from './connection.ts'
import { listenOn } from './listener.ts'
import { Semaphore } from './semaphore.ts'

/** The location of the server and the size of the pool. */
export interface PostgresOptions {
  /**
   * The connection URL, such as `postgres://user:password@host:5432/name`. It may include libpq
   * parameters.
   */
  readonly url: string
  /**
   * The maximum number of open connections.
   *
   * @defaultValue 10
   */
  readonly poolSize?: number
}

/** The maximum number of callers waiting for a connection. Further callers fail immediately. */
const WAITERS_MAX = 1_000

/** The idle time after which a connection starts sending TCP keepalive probes, in milliseconds. */
const KEEP_ALIVE_DELAY_MS = 30_000

/** How long `close` waits for connections that are still in use, in milliseconds. */
const CLOSE_MS_MAX = 5_000

/** Creates a PostgreSQL connection pool. No connection is opened until the first `acquire`. */
export function connectPostgres({ url, poolSize = 10 }: PostgresOptions): ConnectionPool {
  return new PostgresPool(url, poolSize)
}

/**
 * Creates the database `name` on the server at `url` if it does not exist, and returns its URL.
 *
 * @throws HF_DB_UNREACHABLE (effect none) if the server or its `postgres` database rejects the
 *   connection.
 */
export async function ensureDatabase(url: string, name: string): Promise<string> {
  const target = withDatabase(url, name)
  if (await databaseExists(target)) return target
  const maintenance = await open(withDatabase(url, 'postgres'), CONNECT_MS_MAX)
  try {
    await maintenance.script(`create database "${name.replaceAll('"', '""')}"`)
  } catch (error) {
    // These codes mean that another process created it first: duplicate_database and
    // unique_violation.
    const code: unknown = error instanceof Error ? Reflect.get(error, 'code') : undefined
    if (code !== '42P04' && code !== '23505') throw databaseError(error)
  } finally {
    await maintenance.end()
  }
  return target
}

const CONNECT_MS_MAX = 10_000

/** The statement timeout, which equals the longest deadline that a caller can have. */
const STATEMENT_MS_MAX = 60_000

class PostgresPool implements ConnectionPool {
  readonly exclusive = false
  readonly #url: string
  readonly #semaphore: Semaphore
  readonly #idle: PgConnection[] = []
  readonly #inUse = new Set<PgConnection>()
  readonly #listeners = new Set<() => void>()
  #isClosed = false

  constructor(url: string, poolSize: number) {
    this.#url = url
    const name = describeServer(url)
    this.#semaphore = new Semaphore({
      name,
      slotsMax: poolSize,
      waitersMax: WAITERS_MAX,
      timers: nodeTimers,
    })
  }

  async acquire(waitMsMax: number): Promise<Connection> {
    const startedMs = nodeClock.monotonicMs()
    await this.#semaphore.acquire(waitMsMax)
    try {
      const remainingMs = waitMsMax - (nodeClock.monotonicMs() - startedMs)
      const connection = this.#takeIdle() ?? (await open(this.#url, remainingMs))
      this.#inUse.add(connection)
      return checkout(connection, (options) => this.#release(connection, options.broken))
    } catch (error) {
      this.#semaphore.release()
      throw error
    }
  }

  listen(channel: string, onNotification: () => void): () => void {
    const unlisten = listenOn(() => open(this.#url, CONNECT_MS_MAX), channel, onNotification)
    this.#listeners.add(unlisten)
    return () => {
      unlisten()
      this.#listeners.delete(unlisten)
    }
  }

  openDedicated(): ConnectionPool {
    return new PostgresPool(this.#url, 1)
  }

  usage(): ReturnType<Semaphore['usage']> {
    return this.#semaphore.usage()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const unlisten of this.#listeners) unlisten()
    this.#semaphore.close()
    for (const connection of this.#idle.splice(0)) {
      this.#inUse.add(connection)
      // `end` never settles if the connection was lost without notice, so the wait below is
      // bounded.
      void Promise.allSettled([connection.end()]).then(() => this.#inUse.delete(connection))
    }
    const startedMs = nodeClock.monotonicMs()
    while (this.#inUse.size > 0 && nodeClock.monotonicMs() - startedMs < CLOSE_MS_MAX) {
      await sleep(nodeTimers, 10)
    }
    for (const connection of this.#inUse) connection.destroy()
  }

  /**
   * Takes the most recently used connection, because its server process has warm caches. This also
   * leaves surplus connections idle, so that they can time out.
   */
  #takeIdle(): PgConnection | undefined {
    for (;;) {
      const connection = this.#idle.pop()
      if (connection === undefined || connection.isAlive) return connection
    }
  }

  #release(connection: PgConnection, isBroken: boolean): void {
    this.#inUse.delete(connection)
    if (isBroken || this.#isClosed || !connection.isClean) connection.destroy()
    else this.#idle.push(connection)
    this.#semaphore.release()
  }
}

async function open(url: string, timeoutMs: number): Promise<PgConnection> {
  const config = {
    connectionString: url,
    application_name: 'holdfast',
    keepAlive: true,
    // NAT gateways and firewalls silently drop connections that are idle for a few minutes.
    keepAliveInitialDelayMillis: KEEP_ALIVE_DELAY_MS,
    // Several statements of one transaction may be in flight. The layer above decides which ones.
    pipeline: true,
    // A value of 0 would disable the timeout.
    connectionTimeoutMillis: Math.max(1, Math.ceil(timeoutMs)),
    // This applies to statements outside a transaction, which set no timeout of their own.
    statement_timeout: STATEMENT_MS_MAX,
  }
  try {
    return await PgConnection.open(config, () => new Socket())
  } catch (error) {
    throw unreachableError(url, error)
  }
}

/** Returns true if the database in this URL exists on the server. */
export async function databaseExists(url: string): Promise<boolean> {
  try {
    await (await open(url, CONNECT_MS_MAX)).end()
    return true
  } catch (error) {
    if (error instanceof HoldfastError && sqlStateOf(error) === '3D000') return false
    throw error
  }
}

function sqlStateOf({ data }: HoldfastError): unknown {
  return data instanceof Object ? Reflect.get(data, 'sqlState') : undefined
}

function unreachableError(url: string, error: unknown): HoldfastError {
  const { code, detail, data } = databaseError(error)
  // A failure before the server responds has no code, only a message from `pg` such as 'timeout
  // expired'.
  const message = error instanceof Error ? error.message : String(error)
  const reason = code === 'HF_DB_UNREACHABLE' ? detail : `could not open a connection: ${message}`
  return new HoldfastError('HF_DB_UNREACHABLE', {
    detail: `${describeServer(url)}: ${reason}`,
    data,
    cause: error,
  })
}

/** Describes the server as `host:port/name`, without the user name or password. */
function describeServer(url: string): string {
  try {
    const { host, port, database } = new Client({ connectionString: url })
    return `PostgreSQL at ${host}:${port}/${database ?? ''}`
  } catch {
    // The cause is omitted because its message would repeat the URL, including the password.
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'the database URL is invalid (its value is not shown)',
      fix: 'Use the form postgres://user:password@host:5432/name, and percent-encode special characters.',
    })
  }
}

/** Returns the URL of another database on the same server. */
export function withDatabase(url: string, name: string): string {
  const target = new URL(url)
  target.pathname = `/${encodeURIComponent(name)}`
  return target.href
}
