/**
 * Waits until the workers have finished every commit that is visible on the coordinator.
 *
 * Citus commits on the coordinator first, where Holdfast's records are, and then sends COMMIT PREPARED
 * to the workers. Usually that takes a millisecond. After a crash or a lost message, it is left to
 * Citus's recovery, which runs once a minute. `hf.finish_commits` runs that recovery at once (`install.ts`).
 *
 * Invariants:
 *   barrier-makes-commits-visible: If `wait` resolves, every transaction that the coordinator had committed before the
 *     call is visible on all workers. A caller therefore never joins a round that has already begun.
 *   barrier-uses-its-own-connection: An instance runs one round at a time, on a connection of its own. A transaction
 *     can therefore wait too, and a worker that is down does not exhaust the pool.
 *
 * Rejected: a marker row beside the application's rows, on which later work waits. It needs the key of
 * every transaction, covers only that key, and has to be deleted again (ADR 0105).
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { Deadline } from '../../core/base/time/deadline.ts'
import { sleep } from '../../core/base/world/wait.ts'
import type { World } from '../../core/base/world/world.ts'
import type { ConnectionPool } from '../../core/db/connection.ts'
import { databaseError } from '../../core/db/sqlstate.ts'
import { PooledConnection } from '../../core/db/pooled-connection.ts'
import { normalizeError } from './errors.ts'
import { UNFINISHED_SQLSTATE } from '../../core/db/distribution.ts'

/** `hf.finish_commits` gives up after about a second, unless a worker does not answer at all. */
const ROUND_MS_MAX = 2_000

/** A round costs two queries on each worker, so a busy instance lets its callers gather. */
const ROUND_INTERVAL_MS = 10

const FINISH = [
  // Losing the commit only brings back the rows of pg_dist_transaction that it has deleted.
  {
    text: `select set_config('synchronous_commit', 'off', true), set_config('statement_timeout', '${ROUND_MS_MAX}', true)`,
    params: [],
    isPlannedOnce: true,
  },
  { text: 'select hf.finish_commits()', params: [], isPlannedOnce: true },
]

/** The barrier of one instance. It connects when it is first used. */
export class CommitBarrier {
  readonly #connections: ConnectionPool
  readonly #world: Pick<World, 'clock' | 'timers'>
  #running: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | undefined
  #startedMs = -Infinity

  constructor(connections: ConnectionPool, world: Pick<World, 'clock' | 'timers'>) {
    this.#connections = connections.openDedicated?.() ?? connections
    this.#world = world
  }

  /** Takes at most two rounds. @throws HF_DB_UNREACHABLE or HF_DB_TIMEOUT (effect none) */
  wait(): Promise<void> {
    return (this.#next ??= this.#runNext())
  }

  close(): Promise<void> {
    return this.#connections.close()
  }

  async #runNext(): Promise<void> {
    const { clock, timers } = this.#world
    await this.#running
    const pauseMs = this.#startedMs + ROUND_INTERVAL_MS - clock.monotonicMs()
    if (pauseMs > 0) await sleep(timers, pauseMs)
    this.#next = undefined
    this.#startedMs = clock.monotonicMs()
    const deadline = Deadline.in(clock, ROUND_MS_MAX)
    const round = this.#run(deadline).catch((error: unknown) => explain(error, deadline))
    this.#running = round.catch(() => undefined)
    return round
  }

  async #run(deadline: Deadline): Promise<void> {
    const connection = await this.#connections.acquire(ROUND_MS_MAX)
    const pooled = new PooledConnection(connection, deadline, this.#world.timers)
    try {
      await pooled.runAll(FINISH)
      pooled.release()
    } catch (error) {
      await pooled.rollback({ discard: false })
      throw error
    }
  }
}

function explain(cause: unknown, deadline: Deadline): never {
  const isUnfinished = Object(cause).code === UNFINISHED_SQLSTATE
  if (!isUnfinished && !deadline.hasPassed()) throw databaseError(normalizeError(cause))
  throw new HoldfastError('HF_DB_UNREACHABLE', {
    detail: isUnfinished
      ? String(Object(cause).message)
      : `Citus did not confirm the earlier commits within ${ROUND_MS_MAX} ms, so one of its servers does not answer`,
    fix: 'Run `holdfast doctor`, which names the server, and restart that. The work then continues by itself.',
    cause,
  })
}
