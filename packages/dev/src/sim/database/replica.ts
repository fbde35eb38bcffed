/**
 * A simulated read replica, which occasionally lags behind its primary.
 *
 * Normally the replica shows what the primary has committed. When it starts to lag, it takes a
 * database snapshot and serves reads from that until it catches up. A client that writes to the
 * primary then does not see its own write on the replica.
 *
 * Invariants:
 *   R1. A statement sees the primary's committed data as of one moment, no longer ago than the lag.
 *   R2. Writes are rejected (SQLSTATE 25006), and reads do not change the primary.
 *   R3. Once the replica has caught up, it shows every commit.
 *
 * Limitation: each statement sees its own point in time, even within a transaction.
 */
import { type Duration, durationMs, HoldfastError } from 'holdfast/internal'
import { type ExecutionContext, never, runAs } from '../kernel/current-process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import { DatabaseContext } from './server-clock.ts'
import type { ExecutionOutcome } from './execute.ts'
import { PrivateServer } from './lockstep/private-server.ts'
import { type QueryResult, runQuery, toWireResult } from './transaction-state.ts'
import type { Postgres, Query, WireResult } from './postgres.ts'
import type { DatabaseServer } from './server.ts'
import { classifyStatement } from './classify-statement.ts'
import { ConnectionLostError } from './statement.ts'
import { isWireError, type TransactionStatus, type WireSession } from './wire-session.ts'

/** The declaration of a replica in a scenario. */
export interface ReplicaOptions {
  /** The name of the primary database. */
  readonly of: string
  /** The maximum replication lag. */
  readonly lag: Duration
}

/** A primary server and the PostgreSQL instance that it shares with its replicas. */
export interface Primary {
  readonly server: DatabaseServer
  readonly postgres: Postgres
}

/** The one-way latency to the replica, in microseconds. */
const LATENCY_US = 300

/**
 * The polling interval and the time limit when waiting for the primary to be between transactions,
 * in microseconds.
 */
const POLL_US = 1_000
const WAIT_US_MAX = 5_000_000

/**
 * Matches transaction control statements, which are ignored because a replica has no transactions.
 */
const CONTROL = /^\s*(?:begin|start|set|savepoint|release|commit|end|rollback|abort)\b/i

const EMPTY_RESULT: QueryResult = { rows: [], rowCount: 0 }

/**
 * Creates the replicas that a scenario declares, keyed by host name.
 *
 * @throws HF_CONFIG_INVALID if a replica names an unknown database.
 */
export function createReplicas(
  declared: Readonly<Record<string, ReplicaOptions>>,
  context: {
    readonly seed: number
    readonly scheduler: Scheduler
    readonly primaries: ReadonlyMap<string, Primary>
  },
): readonly Replica[] {
  return Object.entries(declared).map(([host, { of, lag }]) => {
    const primary = context.primaries.get(of)
    if (primary !== undefined) return new Replica(host, durationMs(lag), { ...context, ...primary })
    const known = [...context.primaries.keys()].join(', ')
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `replica '${host}': unknown database '${of}'. Valid databases: ${known}`,
    })
  })
}

/** One read replica. */
export class Replica {
  /** The host name used in connection strings. */
  readonly name: string
  /** The maximum replication lag. */
  readonly lagMsMax: number
  readonly #scheduler: Scheduler
  readonly #primary: Primary
  readonly #actor: DatabaseContext
  /** The data that is read during a lag, and the primary's commit count when it was taken. */
  #stale: { readonly view: View; readonly commits: number } | undefined
  #isLagging = false
  #statements = 0

  constructor(
    name: string,
    lagMsMax: number,
    {
      seed,
      scheduler,
      ...primary
    }: Primary & { readonly seed: number; readonly scheduler: Scheduler },
  ) {
    this.name = name
    this.lagMsMax = lagMsMax
    this.#scheduler = scheduler
    this.#primary = primary
    this.#actor = new DatabaseContext(`db:${name}`, seed, scheduler)
  }

  /** Stops replication for `forMs`. */
  startLag(forMs: number): void {
    if (this.#isLagging) return
    this.#isLagging = true
    const { server, postgres } = this.#primary
    this.#whenIdle('falls behind', WAIT_US_MAX, async (isIdle) => {
      if (isIdle) {
        const view = await runAs(this.#actor, async () => takeView(postgres))
        this.#stale = { view, commits: server.commits }
      }
      const catchUp = (): void => {
        this.#stale?.view.close()
        this.#stale = undefined
        this.#isLagging = false
      }
      this.#scheduler.at({ afterUs: forMs * 1_000, label: `${this.name} catches up`, run: catchUp })
    })
  }

  /** Opens a session of a program. It is never lost, and its statements never wait for locks. */
  openSession(client: ExecutionContext): WireSession {
    let status: TransactionStatus = 'idle'
    return {
      exchange: async (queries) => {
        const results: WireResult[] = []
        try {
          for (const query of queries) {
            results.push(toWireResult(await this.#send(client, query)))
            const { begins, ends, rollsBackToSavepoint } = classifyStatement(query.text)
            if (begins || (ends && !rollsBackToSavepoint)) status = begins ? 'open' : 'idle'
          }
          return { results }
        } catch (error) {
          if (!isWireError(error)) throw error
          return { results, error }
        }
      },
      get status() {
        return status
      },
      broken: never(),
      onNotification: undefined,
      isCheckedOut: false,
      cancel: () => {},
      close: () => {},
      onCheckout: () => {},
      onCheckin: () => {},
    }
  }

  #send(client: ExecutionContext, query: Query): Promise<QueryResult> {
    if (client.isDead) return never()
    const { promise, resolve, reject } = Promise.withResolvers<QueryResult>()
    const ordinal = this.#statements++
    this.#whenIdle(`reads #${ordinal}`, WAIT_US_MAX, async (isIdle) => {
      const outcome = isIdle ? await this.#read(query) : { error: new ConnectionLostError() }
      const run = (): void => ('error' in outcome ? reject(outcome.error) : resolve(outcome.result))
      const label = `reply ${this.name}#${ordinal}`
      this.#scheduler.at({ afterUs: LATENCY_US, actor: client, label, run })
    })
    return promise
  }

  /**
   * Calls `action(true)` once the primary is between transactions, or `action(false)` after
   * `remainingUs`.
   */
  #whenIdle(label: string, remainingUs: number, action: (isIdle: boolean) => Promise<void>): void {
    const run = async (): Promise<void> => {
      const isIdle = this.#primary.server.tryMakeIdle()
      if (isIdle || remainingUs <= 0) await action(isIdle)
      else this.#whenIdle(label, remainingUs - POLL_US, action)
    }
    const afterUs = remainingUs === WAIT_US_MAX ? LATENCY_US : POLL_US
    this.#scheduler.at({ afterUs, label: `${this.name} ${label}`, run })
  }

  /**
   * Runs a read on the snapshot if the replica has missed commits, and otherwise on the primary's
   * data.
   */
  async #read(query: Query): Promise<ExecutionOutcome> {
    if (CONTROL.test(query.text)) return { result: EMPTY_RESULT }
    const { server, postgres } = this.#primary
    const stale = this.#stale
    return runAs(this.#actor, async () => {
      this.#actor.begin()
      if (stale === undefined || stale.commits === server.commits)
        return runReadOnly(postgres, query)
      const outcome = await stale.view.read(query)
      this.#scheduler.note(this.#actor.name, 'sql', 'stale read from a lagging replica')
      return outcome
    })
  }
}

/** The committed data of one moment. */
interface View {
  read(query: Query): Promise<ExecutionOutcome>
  close(): void
}

async function takeView(postgres: Postgres): Promise<View> {
  if (postgres instanceof PrivateServer) return postgres.openView()
  const snapshot = await postgres.takeSnapshot([])
  const read: View['read'] = async (query) => {
    const current = await postgres.takeSnapshot([])
    await postgres.restore(snapshot)
    const outcome = runReadOnly(postgres, query)
    await postgres.restore(current)
    return outcome
  }
  return { read, close: () => {} }
}

function runReadOnly(postgres: Postgres, query: Query): ExecutionOutcome {
  postgres.script('begin transaction read only')
  try {
    return { result: runQuery(postgres, query) }
  } catch (error) {
    return { error }
  } finally {
    postgres.script('rollback')
  }
}
