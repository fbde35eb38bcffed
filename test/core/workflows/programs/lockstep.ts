/**
 * Connections to PostgreSQL on which only one statement runs at a time, in an order that a seed decides.
 * Transactions overlap and wait for each other's locks as usual, but the same seed repeats the same run, unless the
 * server places rows differently, which reorders the work that becomes ready in one statement.
 */
import { setImmediate } from 'node:timers/promises'
import type { Random } from '../../../../src/core/base/world/world.ts'
import type { Connection, ConnectionPool, Statement } from '../../../../src/core/db/connection.ts'

/** A statement that takes longer than this may be waiting for a lock. */
const PATIENCE_MS = 20

const SELECT_BLOCKED = `
  select from pg_stat_activity
  where datname = current_database()
    and wait_event_type = 'Lock'
    and cardinality(pg_blocking_pids(pid)) > 0`

/** The short timeouts of `lock-waits.ts` run in real time, so a seed would not repeat them. */
function withoutLockTimeout(statement: Statement): Statement {
  return statement.text.includes(`set_config('lock_timeout', $1`)
    ? { ...statement, params: ['0'] }
    : statement
}

/** Schedules the statements of several pools. */
export class Lockstep implements Disposable {
  readonly #source: ConnectionPool
  readonly #random: Random
  readonly #held: Connection[] = []
  readonly #queue: (() => void)[] = []
  /** The statements that have been sent. One that has ended has a `deliver`. */
  readonly #sent = new Set<{ deliver?: () => void }>()
  #onEnded = (): void => {}
  #isRunning = false
  #isClosed = false

  constructor(source: ConnectionPool, random: Random) {
    this.#source = source
    this.#random = random
  }

  async createPool(size: number): Promise<ConnectionPool> {
    const free = await Promise.all(Array.from({ length: size }, () => this.#source.acquire(60_000)))
    const waiting: ((connection: Connection) => void)[] = []
    const giveBack = (connection: Connection): unknown =>
      waiting.length > 0 ? waiting.shift()?.(connection) : free.push(connection)
    this.#held.push(...free)
    return {
      exclusive: false,
      close: async () => {},
      acquire: async () => {
        const raw =
          free.pop() ?? (await new Promise<Connection>((resolve) => waiting.push(resolve)))
        const connection = intercept(raw, (send) => this.#schedule(send))
        const { runPipelined } = connection
        return {
          ...connection,
          runPipelined:
            runPipelined && ((all, results) => runPipelined(all.map(withoutLockTimeout), results)),
          release: ({ broken }) =>
            void (broken ? connection.script('rollback').then(() => giveBack(raw)) : giveBack(raw)),
        }
      },
    }
  }

  #schedule<T>(send: () => Promise<T>): Promise<T> {
    return new Promise((resolve) => {
      this.#queue.push(() => {
        const statement: { deliver?: () => void } = {}
        const result = send()
        const end = (): void => {
          statement.deliver = () => resolve(result)
          this.#onEnded()
        }
        this.#sent.add(statement)
        result.then(end, end)
      })
      if (!this.#isRunning) void this.#run()
    })
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#queue.length + this.#sent.size > 0) {
      await setImmediate()
      if (this.#isClosed) return
      // Preferring the newest statement lets a whole transaction overtake a statement that is already queued.
      const index =
        this.#random.float() < 0.85 ? -1 : Math.floor(this.#random.float() * this.#queue.length)
      this.#queue.splice(index, 1)[0]?.()
      await this.#untilEndedOrBlocked()
      for (const each of this.#sent) if (each.deliver && this.#sent.delete(each)) each.deliver()
    }
    this.#isRunning = false
  }

  async #untilEndedOrBlocked(): Promise<void> {
    const countOpen = (): number => [...this.#sent].filter(({ deliver }) => !deliver).length
    while (countOpen() > 0) {
      const { promise, resolve } = Promise.withResolvers<void>()
      const timer = setTimeout(resolve, PATIENCE_MS)
      this.#onEnded = resolve
      await promise
      clearTimeout(timer)
      const open = countOpen()
      if (open === 0 || this.#isClosed) return
      const monitor = await this.#source.acquire(60_000)
      const { rowCount } = await monitor.query(SELECT_BLOCKED)
      monitor.release({ broken: false })
      if (rowCount === open) return
    }
  }

  [Symbol.dispose](): void {
    this.#isClosed = true
    for (const connection of this.#held) connection.release({ broken: true })
  }
}

/** Returns a connection whose round trips go through `around`. */
export function intercept(
  connection: Connection,
  around: <T>(send: () => Promise<T>, pipeline?: readonly Statement[]) => Promise<T>,
): Connection {
  const runPipelined = connection.runPipelined?.bind(connection)
  return {
    query: (...all) => around(() => connection.query(...all)),
    script: (text) => around(() => connection.script(text)),
    runPipelined: runPipelined && ((...all) => around(() => runPipelined(...all), all[0])),
    release: (options) => connection.release(options),
  }
}
