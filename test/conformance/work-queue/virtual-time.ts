/**
 * One clock for processes and their databases, on either engine, which only the test advances.
 *
 * Statements, including migrations, read a sequence instead of the server's clock. Each call of
 * `clock_timestamp()` takes a microsecond, so what happens later still has a later time.
 */
import assert from 'node:assert/strict'
import type { World } from '../../../src/core/base/world/world.ts'
import type { Connection, ConnectionPool, Statement } from '../../../src/core/db/connection.ts'
import { ManualWorld, settle } from '../../support/manual-world.ts'

/** The time at which every clock starts. */
export const START_MS = 1_700_000_000_000

/** More round trips than this at one moment are a busy loop. */
const ROUND_TRIPS_MAX = 10_000

/** `advanceUntil` fails after this much virtual time. */
const WAIT_MS_MAX = 120_000

/** The server measures its timeouts in real time, so only the timers of a process may end a transaction. */
const SERVER_TIMEOUT_MS = 300_000

const atMicros = (micros: string): string =>
  `to_timestamp(${START_MS / 1_000}) + ${micros} * interval '1 microsecond'`

/** A setting keeps `now()` constant until the end of the transaction. */
const NOW = `coalesce(nullif(current_setting('virtual.now', true), ''), set_config('virtual.now', pg_sequence_last_value('virtual.micros')::text, true))::bigint`

const SETUP = `create schema virtual; create sequence virtual.micros; perform nextval('virtual.micros');
  create function virtual.now() returns timestamptz language plpgsql stable as $$ begin return ${atMicros(NOW)}; end $$;
  create function virtual.clock_timestamp() returns timestamptz language plpgsql as $$ begin return ${atMicros(`nextval('virtual.micros')`)}; end $$`

const rewrite = (text: string): string =>
  text
    .replaceAll(/\b(?:now|clock_timestamp)\(\)/g, 'virtual.$&')
    .replaceAll(
      /(?<=set local (?:statement|idle_in_transaction_session)_timeout = )\d+/g,
      `${SERVER_TIMEOUT_MS}`,
    )

const rewriteStatement = (statement: Statement): Statement => ({
  ...statement,
  text: rewrite(statement.text),
  abandonedAfterMs: statement.abandonedAfterMs && SERVER_TIMEOUT_MS,
})

/** Returns a URL with which a client outside of any `VirtualProcess`, such as the CLI, reads the database's virtual clock. */
export function withVirtualClock(url: string): string {
  return `${url}?options=${encodeURIComponent('-c search_path=public,virtual,pg_catalog')}`
}

/** What one process sees. */
export interface VirtualProcess {
  readonly world: World
  readonly connections: ConnectionPool
  /** While it is set, the process's timers do not fire, and it receives no notifications. */
  isFrozen: boolean
  /** While it is set, the process gets this error instead of a connection. */
  outage: Error | undefined
  /** While it is set, it decides when the SQL of each round trip is sent, and whether the response arrives. */
  intercept?: (<T>(text: string, send: () => Promise<T>) => Promise<T>) | undefined
}

interface Callback<Args extends unknown[] = []> {
  readonly process: VirtualProcess
  readonly run: (...args: Args) => void
}

/** The clock. Call `install` first. */
export class VirtualTime {
  nowMs = 0
  roundTrips = 0
  readonly #pools: readonly [ConnectionPool, ...ConnectionPool[]]
  readonly #manual = new ManualWorld()
  readonly #timers = new Set<Callback & { readonly atMs: number }>()
  readonly #listeners = new Set<Callback<[payload: string]>>()
  readonly #pending = new Set<Promise<unknown>>()

  constructor(...pools: [ConnectionPool, ...ConnectionPool[]]) {
    this.#pools = pools
  }

  get wallMs(): number {
    return START_MS + this.nowMs
  }

  /** Creates the clock in each database, unless it came from a `virtual` template. */
  install(): Promise<void> {
    return this.#script(`do $install$ begin
      if to_regnamespace('virtual') is not null then return; end if;
      assert to_regnamespace('hf') is null, 'The tables read the real clock. Use a virtual template.';
      ${SETUP};
    end $install$`)
  }

  createProcess(pool: ConnectionPool = this.#pools[0]): VirtualProcess {
    const process: VirtualProcess = {
      isFrozen: false,
      outage: undefined,
      world: {
        random: this.#manual.random,
        network: this.#manual.network,
        clock: { monotonicMs: () => this.nowMs, wallMs: () => this.wallMs },
        timers: {
          after: (ms, run) => register(this.#timers, { process, run, atMs: this.nowMs + ms }),
        },
      },
      connections: {
        exclusive: false,
        acquire: async () => {
          if (process.outage !== undefined) throw process.outage
          return this.#wrap(await this.track(pool.acquire(60_000)), process)
        },
        listen: (_, run) => register(this.#listeners, { process, run }),
        close: async () => {},
      },
    }
    return process
  }

  /** Resolves when the test has advanced the clock by `ms`. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.createProcess().world.timers.after(ms, resolve))
  }

  /** Notifies all listeners, and settles. */
  notify(payload = ''): Promise<void> {
    for (const { process, run } of this.#listeners) if (!process.isFrozen) run(payload)
    return this.settle()
  }

  /** Waits until all processes wait for the clock or for the test. */
  async settle(): Promise<void> {
    const limit = this.roundTrips + ROUND_TRIPS_MAX
    for (let before = -1; before !== this.roundTrips;) {
      before = this.roundTrips
      assert.ok(before < limit, 'a worker is in a busy loop')
      await Promise.allSettled(this.#pending)
      await settle()
      if (before !== this.roundTrips) continue
      // One timer fires at a time, so that the order of their statements does not depend on the server.
      const [timer] = [...this.#timers]
        .filter(({ atMs, process }) => atMs <= this.nowMs && !process.isFrozen)
        .toSorted((one, other) => one.atMs - other.atMs)
      if (timer === undefined) continue
      this.#timers.delete(timer)
      timer.run()
      before = -1
    }
  }

  /** Jumps ahead by `ms`, `times` times. Timers fire only at the end of a jump. */
  async advance(ms: number, times = 1): Promise<void> {
    for (let jump = 0; jump < times; jump += 1) {
      await this.#script(
        `select setval('virtual.micros', nextval('virtual.micros') + ${Math.ceil(ms * 1_000)})`,
      )
      this.nowMs += ms
      await this.settle()
    }
  }

  /** Advances from timer to timer until `find` returns something other than `undefined` or false. */
  async advanceUntil<T>(
    find: () => Promise<T | undefined | false> | T | undefined | false,
  ): Promise<T> {
    const limitMs = this.nowMs + WAIT_MS_MAX
    await this.settle()
    while (this.nowMs < limitMs) {
      const found = await find()
      if (found !== undefined && found !== false) return found
      const delaysMs = [...this.#timers]
        .filter(({ process }) => !process.isFrozen)
        .map(({ atMs }) => atMs - this.nowMs)
      await this.advance(Math.max(1, Math.min(1_000, ...delaysMs)))
    }
    return assert.fail(`This did not happen within two virtual minutes: ${String(find)}`)
  }

  /** Advances until `work`, which may need timers, has ended, and returns its result. */
  async advanceThrough<T>(work: Promise<T>): Promise<T> {
    let hasEnded = false
    void Promise.allSettled([work]).then(() => (hasEnded = true))
    await this.advanceUntil(() => hasEnded)
    return work
  }

  async #script(text: string): Promise<void> {
    for (const pool of this.#pools) {
      const connection = await pool.acquire(60_000)
      await connection.script(text).finally(() => connection.release({ broken: false }))
    }
  }

  /** Makes `settle` wait for work that runs in real time. */
  track<T>(work: Promise<T>): Promise<T> {
    this.roundTrips += 1
    this.#pending.add(work)
    return work.finally(() => this.#pending.delete(work))
  }

  #wrap(connection: Connection, process: VirtualProcess): Connection {
    const send = <T>(text: string, run: () => Promise<T>): Promise<T> =>
      process.intercept?.(text, () => this.track(run())) ?? this.track(run())
    const runPipelined = connection.runPipelined?.bind(connection)
    return {
      query: (text, ...rest) => send(text, () => connection.query(rewrite(text), ...rest)),
      script: (text) => this.track(connection.script(rewrite(text))),
      runPipelined:
        runPipelined &&
        ((statements, results) => {
          const rewritten = statements.map(rewriteStatement)
          const text = statements.map((each) => each.text).join('\n')
          return send(text, () => runPipelined(rewritten, results))
        }),
      release: (options) => connection.release(options),
    }
  }
}

function register<T>(set: Set<T>, member: T): () => void {
  set.add(member)
  return () => void set.delete(member)
}
