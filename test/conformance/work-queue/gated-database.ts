/**
 * A database in virtual time, whose connections run their operations only as far as the test lets them.
 *
 * Each method that lets an operation run resolves when all operations have ended or wait for a lock. At most one waits
 * for another connection, so two never resume at once, and the same calls have the same results.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { Client } from 'pg'
import type { ConnectionPool, Executor } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import type { Rows } from '../../../src/core/model/executor.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { changeGates, type Gate, GATE_OF_LOCK_SQL, installGates } from './statement-gates.ts'
import { START_MS, VirtualTime, withVirtualClock } from './virtual-time.ts'

/** The server measures these in real time. */
const NO_TIMEOUTS = `
  set statement_timeout = 0;
  set lock_timeout = 0;
  set idle_in_transaction_session_timeout = 0;
  set deadlock_timeout = '1h'`

const TABLES = ['job', 'job_turn', 'job_start', 'job_breaker'].map((name) => `hf.${name}`)

/** One connection, which runs one operation at a time. */
export class Session {
  readonly name: string
  readonly pid: number
  isBusy = false
  /** The number of the gate at which its operation is held. */
  heldAt: number | undefined
  /** The `locktype` of `pg_locks`, while its operation waits for another connection. */
  waitsFor: string | undefined
  /** True if the test has canceled its operation, which may therefore fail. */
  isCanceled = false
  closedGates: readonly number[] = []
  ended: Promise<unknown> = Promise.resolve()

  constructor(name: string, pid: number) {
    this.name = name
    this.pid = pid
  }
}

/** A connection of an application. */
export interface ClientSession {
  readonly session: Session
  readonly client: Client
}

/** A connection of a worker. */
export interface DatabaseSession {
  readonly session: Session
  readonly database: Database
}

interface Wait {
  readonly pid: number
  readonly locktype: string
  readonly gate: number | null
}

/** The database. It has the tables of jobs. */
export class GatedDatabase implements AsyncDisposable {
  readonly gates: readonly Gate[]
  /** The time since `START_MS`, without the microseconds that the readings of the clock have taken. */
  nowMs = 0
  readonly #url: string
  /** A connection that is never held. It reads the virtual clock too. */
  readonly #observer: Client
  readonly #sessions: Session[] = []
  readonly #errors: unknown[] = []
  readonly #cleanup = new AsyncDisposableStack()

  private constructor(url: string, observer: Client, gates: readonly Gate[]) {
    this.#url = url
    this.#observer = observer
    this.gates = gates
  }

  static async open(): Promise<GatedDatabase> {
    const url = await freshPostgresUrl('virtual jobs')
    const observer = new Client(withVirtualClock(url))
    await observer.connect()
    // Vacuum would change the order of rows and the plans at times that no seed determines.
    for (const table of TABLES)
      await observer.query(`alter table ${table} set (autovacuum_enabled = off)`)
    return new GatedDatabase(url, observer, await installGates(observer))
  }

  get wallMs(): number {
    return START_MS + this.nowMs
  }

  /** Runs a statement on a connection that is never held. It is prepared, because most are sent after every step. */
  async query<Row>(text: string, params: readonly unknown[] = []): Promise<Rows<Row>> {
    const name = hash('sha1', text)
    const { rows } = await this.#observer.query({ name, text, values: [...params] })
    return { rows, rowCount: rows.length }
  }

  async connectClient(name: string): Promise<ClientSession> {
    const client = new Client(withVirtualClock(this.#url))
    await client.connect()
    this.#cleanup.defer(() => client.end())
    await client.query(NO_TIMEOUTS)
    return { session: await this.#addSession(name, client), client }
  }

  async connectDatabase(name: string): Promise<DatabaseSession> {
    const pool = connectPostgres({ url: this.#url, poolSize: 1 })
    this.#cleanup.defer(() => pool.close())
    // This clock never advances, so no deadline of a held operation expires.
    const { connections, world } = new VirtualTime(pool).createProcess()
    const connection = await connections.acquire(60_000)
    this.#cleanup.defer(() => connection.release({ broken: true }))
    await connection.script(NO_TIMEOUTS)
    const pinned: ConnectionPool = {
      exclusive: false,
      acquire: async () => ({ ...connection, release() {} }),
      close: async () => {},
    }
    const database = openDatabase(pinned, world)
    return { session: await this.#addSession(name, database), database }
  }

  /** Removes all jobs, and sets the clock back. No session may be in a transaction. */
  async reset(): Promise<void> {
    this.nowMs = 0
    await this.#observer.query(`
      truncate ${TABLES.join()} restart identity;
      select setval('virtual.micros', 1)`)
  }

  async advance(ms: number): Promise<void> {
    this.nowMs += ms
    const text = `select setval('virtual.micros', greatest(nextval('virtual.micros'), $1))`
    await this.query(text, [this.nowMs * 1_000])
  }

  /** Starts an operation, which runs until it reaches one of the gates. */
  async start(
    session: Session,
    gates: readonly number[],
    operation: () => Promise<unknown>,
  ): Promise<void> {
    assert.ok(!session.isBusy, `${session.name} is busy`)
    await this.#close(session, gates)
    session.isBusy = true
    session.isCanceled = false
    session.ended = operation()
      .catch((error: unknown) => session.isCanceled || this.#errors.push(error))
      .finally(() => {
        session.isBusy = false
        session.heldAt = session.waitsFor = undefined
      })
    await this.#settle()
  }

  /** Lets a held operation run until it reaches one of the gates, apart from the one at which it is. */
  async resume(session: Session, gates: readonly number[]): Promise<void> {
    const others = gates.filter((gate) => gate !== session.heldAt)
    await this.#close(session, others)
    await this.#settle()
  }

  /** Makes the statement of a held or waiting operation fail, as a timeout does. */
  async cancel(session: Session): Promise<void> {
    session.isCanceled = true
    await this.#observer.query('select pg_cancel_backend($1)', [session.pid])
    await session.ended
    await this.#settle()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // This opens all gates.
    await this.#observer.end()
    await this.#cleanup.disposeAsync()
  }

  async #addSession(name: string, db: Executor): Promise<Session> {
    const text = 'select pg_backend_pid() as pid'
    const { rows } = await db.query<{ pid: number }>(text)
    const session = new Session(name, rows[0]?.pid ?? assert.fail())
    this.#sessions.push(session)
    return session
  }

  async #close(session: Session, gates: readonly number[]): Promise<void> {
    await changeGates(this.#observer, session.pid, gates, session.closedGates)
    session.closedGates = gates
  }

  async #settle(): Promise<void> {
    while (!(await this.#isSettled()));
    for (const error of this.#errors.splice(0)) assert.ifError(error)
    // Two operations that wait for each other would be a deadlock, which this resolves too.
    const [, second] = this.#sessions.filter(({ waitsFor }) => waitsFor !== undefined)
    if (second !== undefined) await this.cancel(second)
  }

  async #isSettled(): Promise<boolean> {
    const listBusy = (): Session[] => this.#sessions.filter(({ isBusy }) => isBusy)
    if (listBusy().length === 0) return true
    await Promise.race([delay(2), ...listBusy().map(({ ended }) => ended)])
    const busy = listBusy()
    if (busy.length === 0) return true
    const { rows } = await this.query<Wait>(`
      select pid, locktype, ${GATE_OF_LOCK_SQL} as gate
      from pg_locks
      where not granted
        and locktype in ('advisory', 'transactionid', 'tuple', 'relation')`)
    for (const session of busy) {
      const wait = rows.find(({ pid }) => pid === session.pid)
      if (wait === undefined) return false
      session.heldAt = wait.gate ?? undefined
      session.waitsFor = wait.gate === null ? wait.locktype : undefined
    }
    return true
  }
}
