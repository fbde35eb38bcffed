/**
 * Runs jobs, workflows and schedules inside an application that uses nothing else of Holdfast (ADR 0104).
 */
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { Deadline } from '../base/time/deadline.ts'
import type { Duration } from '../base/time/duration.ts'
import { jobRuntimeOf } from '../jobs/runtime.ts'
import { settle, type SettleOptions, type SettleResult } from '../jobs/settle.ts'
import { databasesOf, type ServiceHost } from '../../services/host/host.ts'
import type { RunningSystem } from '../../services/host/run-system.ts'
import { assertKnownOptions, waitOptionMs } from '../model/options.ts'
import {
  hasWork,
  type WorkerDeclarations,
  workerSystem,
} from '../../services/model/worker-system.ts'
import { type PoolSettings, readPool } from '../client/application-pool.ts'
import type { Holdfast } from '../client/client.ts'
import { ON_HOST_STARTED } from '../../serve/internal-options.ts'
import { type ServeOptions, serveWith } from '../../serve/serve.ts'
import { watchPgPools } from '../../services/sql-clients/guard-pg-pools.ts'

/** Options for `startWorker`. */
export interface WorkerOptions
  extends
    WorkerDeclarations,
    Pick<
      ServeOptions,
      | 'environment'
      | 'lease'
      | 'replacements'
      | 'databaseCredentials'
      | 'onTelemetry'
      | 'onError'
      | 'logger'
      | 'onLog'
      | 'onSpan'
    > {
  /**
   * The application's `pg.Pool`. The worker opens its own connections with the same settings, so that a
   * busy pool cannot cost jobs their leases. If it leads to a pooler, also set `DATABASE_LISTEN_URL`.
   *
   * @defaultValue the database of `DATABASE_URL`
   */
  readonly pool?: PoolSettings | undefined
  /**
   * The most jobs, runs and schedules that this worker works on at once, from 1 to 10,000. A free slot goes to the name
   * that runs the fewest. One name can use all of them, so give a job that may hang a lower `concurrency` of its own.
   *
   * @defaultValue 100, with 20 for each name. It grows by each `concurrency.perInstance`.
   */
  readonly concurrency?: number | undefined
}

/** A worker that has started. */
export interface RunningWorker extends Holdfast, Pick<RunningSystem, 'adminOrigin' | 'inspect'> {
  /**
   * Runs the jobs, runs, schedules and events that are due, and those that they start, and resolves when none is left. It waits
   * for a retry that is due within the time limit. It does not wait for work that is delayed, paused, rate-limited or
   * parked, or that another process runs. The worker keeps running afterward.
   *
   * @throws HF_DEADLINE_EXPIRED after 60 seconds, unless there is a `timeout`. HF_USAGE after `drain`. HF_DB_*
   * @example
   * const worker = await startWorker({ jobs: [remind] })
   * const { remaining } = await worker.settle({ timeout: '50s' })
   */
  settle(options?: SettleOptions): Promise<SettleResult>
  /**
   * Starts nothing more, lets running jobs finish, and closes its connections. A job that is still running after
   * `timeout` has its signal aborted, and gets up to 4 more seconds to stop. Another worker then continues it.
   * A repeated call waits for the first one.
   *
   * @defaultValue a `timeout` of `HOLDFAST_SHUTDOWN_GRACE_MS`, or 5 seconds
   */
  drain(options?: { readonly timeout?: Duration | undefined }): Promise<void>
}

/** The names in `WorkerOptions`. */
export const WORKER_OPTIONS: readonly string[] = [
  'jobs',
  'workflows',
  'schedules',
  'subscriptions',
  'dependencies',
  'pool',
  'concurrency',
  'environment',
  'lease',
  'replacements',
  'databaseCredentials',
  'onTelemetry',
  'onError',
  'logger',
  'onLog',
  'onSpan',
]

/**
 * Runs jobs, workflows, schedules and subscriptions on the application's database until `drain` is called. It creates the
 * schema `hf` there, and opens no port. Any number of processes can run the same worker.
 *
 * @throws HF_CONFIG_INVALID, HF_DECLARATION_INVALID, HF_DB_*, HF_MIGRATION_* (effect none)
 * @example
 * const welcome = job({ name: 'welcome', input: z.email(), run: ({ input }) => console.log(input) })
 * const worker = await startWorker({ jobs: [welcome] })
 * await worker.jobs.enqueue(welcome, 'ada@example.com')
 */
export async function startWorker(options: WorkerOptions): Promise<RunningWorker> {
  assertKnownOptions('startWorker', options, WORKER_OPTIONS)
  const system = workerSystem(options)
  if (!hasWork(system))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`startWorker` has no job, workflow, schedule or subscription to run',
      fix: 'List them. A process that only enqueues needs no worker, and uses `connect`.',
    })
  const connection = options.pool && (await readPool(options.pool))
  const given = options.environment ?? process.env
  // The application's own PORT may be a pipe, and no load balancer waits for a worker.
  const environment = {
    ...given,
    ...connection?.environment,
    PORT: '0',
    HOLDFAST_SHUTDOWN_DELAY_MS: '0',
  }
  if (!connection && !given['DATABASE_URL'])
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`startWorker` has no database',
      fix: "Pass the application's `pg.Pool` as `pool`, or set DATABASE_URL.",
    })
  watchPgPools()
  let started: ServiceHost | undefined
  const running = await serveWith(
    system,
    {
      ...connection,
      ...options,
      jobConcurrency: options.concurrency,
      environment,
      [ON_HOST_STARTED]: (host) => void (started = host),
    },
    () => ({ origin: '', close: async () => {} }),
  )
  const { origin: _origin, services: _services, ...worker } = running
  assert(started !== undefined, 'the service has started')
  const { context, overrideWatcher } = databasesOf(started).first
  return {
    ...worker,
    async settle(settleOptions) {
      // A pause that has just begun or ended must apply already.
      if (context.shutdown?.deadline === undefined) await overrideWatcher.verify()
      return settle(context, jobRuntimeOf(context).runner, settleOptions)
    },
    async drain(drainOptions) {
      // As a listener of `process`, it receives the name of a signal.
      const limits = typeof drainOptions === 'object' ? drainOptions : {}
      assertKnownOptions('drain', limits, ['timeout'])
      const { timeout } = limits
      const graceMs = timeout === undefined ? undefined : waitOptionMs('drain', 'timeout', timeout)
      if (graceMs !== undefined && context.shutdown !== undefined)
        context.shutdown.deadline ??= Deadline.in(context.world.clock, graceMs)
      return running.drain()
    },
  }
}
