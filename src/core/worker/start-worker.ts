/**
 * Runs jobs, workflows and schedules inside an application on Node.js (ADR 0137). This module connects a worker to the
 * process: its environment, its database, its logs and its optional ports.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Duration } from '../base/time/duration.ts'
import type { SettleOptions, SettleResult } from '../jobs/settle.ts'
import { assertKnownOptions, waitOptionMs } from '../model/options.ts'
import { defineWork, hasWork, type WorkerDeclarations } from '../runtime/work.ts'
import {
  type DatabaseAddress,
  locateDatabase,
  type PoolSettings,
} from '../client/application-pool.ts'
import type { Holdfast } from '../client/client.ts'
import type { InstrumentListeners } from '../telemetry/process/instruments.ts'
import type { Environment, Replacement } from '../model/dependency.ts'
import type { CredentialsProvider } from '../db/postgres/credentials.ts'
import type { TelemetryListener } from '../telemetry/events.ts'
import type { WorkerSnapshot } from '../metrics/snapshot.ts'
import { withoutActiveSpan } from '../telemetry/process/application-sdk.ts'
import { readWorkerConfig, readWorkerSettings, type WorkerConfig } from './worker-config.ts'
import { findWorkerSimulator } from './simulated-worker.ts'
import { openObservers } from './observers.ts'
import { findStarter, replaceEarlierWorkers, type Starter } from './reloaded-workers.ts'
import { reportError } from '../telemetry/report-error.ts'
import type { LaunchedWorker, LaunchPlatform } from './launch-worker.ts'
import { loadDriver, openApplicationDatabase } from '../client/open-database.ts'
import { createNodeTimerWheel, nodeClock, nodeRandom } from '../base/world/node.ts'
import { createHostedClient } from '../client/hosted-client.ts'
import { assertNoSurplus } from '../model/surplus-arguments.ts'
import { findKeyring } from '../encryption/keyring.ts'
import type { EncryptionOptions } from '../encryption/keys.ts'

/** Options for `startWorker`. */
export interface WorkerOptions extends EncryptionOptions, WorkerDeclarations, InstrumentListeners {
  /**
   * The environment variables, as listed in `docs/reference/library.md`. The `dependencies` read them too.
   *
   * @defaultValue `process.env`
   */
  readonly environment?: Environment
  /**
   * How long this process may fail to renew the lease of a running job or step before another one takes it over,
   * from 5 seconds to 1 hour. Raise it above the longest time for which your code blocks the event loop. After a
   * crash that the database cannot see, as behind a proxy, the work of this process waits for that long.
   *
   * @defaultValue '15s'
   */
  readonly lease?: Duration | undefined
  /** Replacements for the `dependencies`, created by `replace`. @defaultValue none */
  readonly replacements?: readonly Replacement[]
  /**
   * Returns the current database credentials. It is called before each new connection, so it should cache what is
   * expensive. If it fails or is too slow, the connection fails with HF_DB_UNREACHABLE (effect none).
   *
   * @defaultValue `DATABASE_PASSWORD_FILE` or else the URL, which also apply if it returns `undefined`
   */
  readonly databaseCredentials?: CredentialsProvider | undefined
  /** Receives every telemetry event as it occurs. @defaultValue none */
  readonly onTelemetry?: TelemetryListener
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
export interface RunningWorker extends Holdfast {
  /** The origin of the admin port, if `HOLDFAST_ADMIN_PORT` is set. */
  readonly adminOrigin?: string | undefined
  /** Returns the current state of the worker and its queues. It never rejects, and takes at most about 2 seconds. */
  inspect(): Promise<WorkerSnapshot>
  /**
   * Runs the jobs, runs, schedules and events that are due, and those that they start, and resolves when none is left.
   * It waits for a retry that is due within the time limit. It does not wait for work that is delayed, paused,
   * rate-limited or parked, or that another process runs. The worker keeps running afterward.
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
  'encryptionKeys',
  'onTelemetry',
  'around',
  'onError',
  'logger',
  'onLog',
  'onSpan',
]

/**
 * Runs jobs, workflows, schedules and subscriptions on the application's database until `drain` is called. It creates
 * the schema `hf` there, and opens no port. The database can be the coordinator of a Citus cluster. Any number of
 * processes can run the same worker.
 *
 * If `NODE_ENV` is `development` and a hot reload repeats the call, the earlier worker stops taking work.
 *
 * @throws HF_CONFIG_INVALID, HF_DECLARATION_INVALID, HF_DB_*, HF_MIGRATION_* (effect none)
 * @example
 * const welcome = job({ name: 'welcome', input: z.email(), run: ({ input }) => console.log(input) })
 * const worker = await startWorker({ jobs: [welcome] })
 * await worker.jobs.enqueue(welcome, 'ada@example.com')
 */
export async function startWorker(options: WorkerOptions): Promise<RunningWorker> {
  assertNoSurplus('startWorker', arguments.length, 1)
  assertKnownOptions('startWorker', options, WORKER_OPTIONS)
  const starter = findStarter()
  return withoutActiveSpan(() => intercept(options, (given) => start(given, starter)))
}

/** Starts a worker in place of `startWorker`, by calling `proceed`. */
export type WorkerInterceptor = (
  options: WorkerOptions,
  proceed: (options: WorkerOptions) => Promise<RunningWorker>,
) => Promise<RunningWorker>

let intercept: WorkerInterceptor = (options, proceed) => proceed(options)

/** Lets `holdfast dev` add its tools to a worker that an application starts, and lets other commands refuse it. */
export function interceptWorker(interceptor: WorkerInterceptor): void {
  intercept = interceptor
}

async function start(options: WorkerOptions, starter: Starter | undefined): Promise<RunningWorker> {
  const work = defineWork(options)
  if (!hasWork(work))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`startWorker` has no job, workflow, schedule or subscription to run',
      fix: 'List them. A process that only enqueues needs no worker, and uses `connect`.',
    })
  const { environment = process.env, replacements, lease, concurrency, encryptionKeys } = options
  const config = readWorkerConfig(environment)
  const settings = readWorkerSettings({ lease, jobConcurrency: concurrency }, environment)
  const address = await locateDatabase('`startWorker`', options)
  // Invalid keys are refused before anything is opened.
  findKeyring({ environment, encryptionKeys })
  const { shutdownGraceMs } = config
  const common = { environment, encryptionKeys, replacements, settings, shutdownGraceMs }
  const resources = new AsyncDisposableStack()
  const simulated = findWorkerSimulator()
  // A simulated worker opens no ports and exports no telemetry.
  if (simulated !== undefined)
    return toRunningWorker(
      await simulated.startWorker({ ...common, options, driver: address.driver }),
      options,
      resources,
    )
  // A process that only enqueues does not load the engines.
  const { launchWorker } = await import('./launch-worker.ts')
  try {
    const onStarted = starter && (await replaceEarlierWorkers(starter, address, options, resources))
    const observers = await openObservers(work, config, { ...options, environment }, resources)
    const { onTelemetry } = observers.telemetry
    const database = await openWorkerDatabase(address, config, (error) =>
      reportError({ work, onTelemetry }, 'listen', error),
    )
    const launched = await launchWorker(work, { ...common, ...observers.telemetry, ...database })
    observers.observe(launched)
    const running = toRunningWorker(launched, options, resources, onStarted)
    return { ...running, adminOrigin: observers.adminOrigin }
  } catch (error) {
    await resources.disposeAsync()
    throw error
  }
}

/** A worker has one connection for notifications and one for the leases of its jobs, besides its pool. */
const OTHER_CONNECTIONS = 2

async function openWorkerDatabase(
  { applicationConnections, ...address }: DatabaseAddress,
  config: WorkerConfig,
  onListenError: (error: HoldfastError) => void,
): Promise<Pick<LaunchPlatform, 'world' | 'connections' | 'database'>> {
  const { connectPostgres, fitPoolSize } = await loadDriver()
  const poolSize =
    config.poolSize ?? (await fitPoolSize(address, 1, applicationConnections + OTHER_CONNECTIONS))
  const listen =
    config.listenUrl === undefined ? undefined : { url: config.listenUrl, onError: onListenError }
  const connections = connectPostgres({ ...address, poolSize, listen })
  const world = { clock: nodeClock, timers: createNodeTimerWheel(), random: nodeRandom }
  return { world, connections, database: await openApplicationDatabase(connections, world) }
}

function toRunningWorker(
  launched: LaunchedWorker,
  source: WorkerOptions,
  resources: AsyncDisposableStack,
  onStarted?: (retire: () => Promise<void>) => void,
): RunningWorker {
  const { worker } = launched
  const { work, keyring } = worker.runtime
  const drainAndClose = async (graceMs: number | undefined): Promise<void> => {
    try {
      await launched.drain(graceMs)
    } finally {
      await resources.disposeAsync()
    }
  }
  let draining: Promise<void> | undefined
  let retiring: Promise<void> | undefined
  // Next.js evaluates a module separately for pages and for routes, so the client of a replaced worker can still be in
  // use. Its pool closes the connections once it is not.
  onStarted?.(() => (retiring ??= launched.stopWork().finally(() => resources.disposeAsync())))
  const isReplaced = (): boolean => retiring !== undefined && draining === undefined
  return {
    ...createHostedClient(
      { name: work.name, works: [work] },
      { ...source, keyring },
      () => worker,
      isReplaced,
    ),
    inspect: () => launched.inspect(),
    settle: (options) => worker.settle(options),
    async drain(options) {
      // As a listener of `process`, it receives the name of a signal.
      const limits = typeof options === 'object' ? options : {}
      assertKnownOptions('drain', limits, ['timeout'])
      // Like a delay, the time that remains for a shutdown is often computed, so every number means milliseconds.
      const timeout =
        typeof limits.timeout === 'number'
          ? (`${Math.max(0, limits.timeout)}ms` as const)
          : limits.timeout
      const graceMs = timeout === undefined ? undefined : waitOptionMs('drain', 'timeout', timeout)
      return (draining ??= drainAndClose(graceMs))
    },
  }
}
