/**
 * Puts the worker of one database together. `startWorker`, the simulator and each database of a service all use it.
 *
 * A worker is started with `migrate`, `activate` and `start`, and ended with `stopLoops`, `stopRelay` and `close`. The
 * steps are separate because a service does its own work between them. `launch-worker.ts` runs them for any other worker.
 *
 * Invariant:
 *   nothing-runs-before-activation: No loop starts before the migrations are applied, the release is admitted and the
 *     declared subscriptions are active.
 */
import { placementOf, type Platform, type Runtime } from '../runtime/runtime.ts'
import type { ConnectionPool, PoolUsage } from '../db/connection.ts'
import type { FeatureTables, Migration } from '../db/migrations/migration.ts'
import { OverrideWatcher, WatchedOverrides } from '../operate/overrides/watcher.ts'
import { type Calls, NO_CALLS } from '../runtime/calls.ts'
import type { Transport } from '../events/transport/broker.ts'
import type { Work } from '../runtime/work.ts'
import type { AttachedExtension, Extension } from './extension.ts'
import { Consumer } from '../events/consumer/consumer.ts'
import { JobEngine } from '../jobs/engine.ts'
import { WorkflowEngine } from '../workflows/engine.ts'
import { createJobHooks } from '../client/job-hooks.ts'
import { createWorkflowHooks } from '../client/workflow-hooks.ts'
import { HANDLER_OUTBOX } from '../events/outbox/handler-outbox.ts'
import { Inspector } from '../metrics/inspector.ts'
import { RestoreCheck } from './restore-check.ts'
import { createRelay, type Relay } from '../events/relay/relay.ts'
import type { Hooks } from '../runtime/handler-hooks.ts'
import { guardListener } from '../telemetry/guard-listener.ts'
import { localTransport } from '../events/transport/local-delivery.ts'
import {
  migrate,
  type MigrateResult,
  type SchemaCheck,
  reinitializeIfEmptied,
} from '../schema/migrate.ts'
import { claimSchema } from '../db/schema-owner.ts'
import { createLogger } from '../telemetry/logger.ts'
import { markIfTruncated, REINITIALIZED_MESSAGE } from '../db/emptied-schema.ts'
import { listInstalledFeatures } from '../schema/framework-migrations.ts'
import { JOB_TABLES } from '../jobs/table-set.ts'
import { createJobRunner, declareJobs } from './job-runner.ts'
import { measureJobs } from '../metrics/measure-jobs.ts'
import { expireAllLeases } from '../db/leases/lease.ts'
import { verifyClients } from '../transaction/own-client.ts'
import { listWorkTables, WORK_TABLES, WORKFLOW_TABLES } from '../workflows/table-set.ts'
import { admitSubscribers } from '../events/renamed-subscribers.ts'
import { activateSubscriptions } from '../events/outbox/subscriptions.ts'
import { settle, type SettleOptions, type SettleResult } from '../jobs/settle.ts'
import type { WorkerSnapshot, WorkSnapshot } from '../metrics/snapshot.ts'
import { selectTables, type TableSet } from '../runtime/table-set.ts'
import { OrphanMonitor } from './orphan-monitor.ts'
import { eventOrphans } from '../events/relay/orphans.ts'
import { JOB_ORPHANS } from '../jobs/orphans.ts'
import { watchAtomicCommits } from './atomic-commit-check.ts'
import { createRunAttempt } from '../workflows/run.ts'
import { measureDatabase } from '../metrics/measure-database.ts'
import { explainStandbyWait } from '../db/standby-hint.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import { findKeyring, type KeySource } from '../encryption/keyring.ts'

/** What `createWorker` needs. Any further members of `R`, such as those of a service, are copied into the runtime. */
export type WorkerPlatform<R extends Runtime = Runtime> = Omit<
  R,
  'work' | 'sqlClient' | 'operatorOverrides' | 'hooks' | 'outbox' | 'wake'
> &
  Platform &
  KeySource & {
    /** The pool behind `database`, whose usage is reported. */
    readonly connections: Pick<ConnectionPool, 'usage'>
    /** The application's own migrations. @defaultValue none */
    readonly migrations?: readonly Migration[]
    /** Judges the schema that they leave. @defaultValue any is accepted */
    readonly checkSchema?: SchemaCheck | undefined
    /** Workers that share this object obey the overrides in all their databases. @defaultValue its own */
    readonly overrides?: WatchedOverrides
    /** @defaultValue it runs all its jobs */
    readonly runsJob?: (name: string) => boolean
    /** @defaultValue every call fails */
    readonly createCalls?: (runtime: R) => Calls
    /** @defaultValue events are delivered in this process */
    readonly createTransport?: (runtime: R) => Transport
  }

/** Puts a worker together. It does no I/O before `migrate`. */
export function createWorker<R extends Runtime = Runtime>(
  work: Work,
  platform: WorkerPlatform<R>,
  extensions: readonly Extension<R>[] = [],
): Worker<R> {
  return new Worker(work, platform, extensions)
}

/** The worker of one database. */
export class Worker<R extends Runtime = Runtime> {
  readonly runtime: R
  readonly consumer: Consumer
  readonly overrides: WatchedOverrides
  readonly overrideWatcher: OverrideWatcher
  readonly #platform: WorkerPlatform<R>
  readonly #calls: Calls
  readonly #jobs: JobEngine
  readonly #workflows: WorkflowEngine
  readonly #extensions: readonly {
    readonly extension: Extension<R>
    readonly attached: AttachedExtension<R>
  }[]
  readonly #inspector: Inspector
  readonly #restoreCheck: RestoreCheck | undefined
  readonly #transport: Transport
  readonly #relay: Relay
  /** The names of the sets whose tables exist. They are known after the migrations. */
  #installed: ReadonlySet<string> = new Set()
  /** What `activate` has created. */
  #active: Active | undefined
  #isStopping = false

  constructor(work: Work, platform: WorkerPlatform<R>, extensions: readonly Extension<R>[]) {
    const { world, overrides = new WatchedOverrides() } = platform
    this.#platform = platform
    this.overrides = overrides
    this.#inspector = new Inspector({
      name: work.name,
      world,
      overrides,
      poolUsage: () => this.#poolUsage(),
      measure: (timeoutMs) => this.#measure(timeoutMs),
    })
    const hooks: Hooks<R>[] = []
    const own: Runtime = {
      ...platform,
      keyring: platform.keyring ?? findKeyring(platform),
      work,
      hooks,
      outbox: HANDLER_OUTBOX,
      operatorOverrides: overrides,
      onTelemetry: guardListener(this.#inspector.tap(platform.onTelemetry), work.name),
      wake: (edges) => this.#relay.wake(edges),
    }
    // `platform` has the members that `R` adds.
    const runtime = own as R
    this.runtime = runtime
    this.overrideWatcher = new OverrideWatcher(runtime, overrides)
    if (runtime.database.isServer === true)
      this.#restoreCheck = new RestoreCheck(runtime, () => this.#reinitialize())
    this.#calls = platform.createCalls?.(runtime) ?? NO_CALLS
    this.#jobs = new JobEngine(runtime)
    this.#workflows = new WorkflowEngine(runtime, this.#jobs)
    this.#extensions = extensions.map((extension) => ({
      extension,
      attached: extension.attach(runtime),
    }))
    hooks.push(createJobHooks(this.#jobs), createWorkflowHooks(this.#workflows))
    for (const { attached } of this.#extensions) if (attached.hooks) hooks.push(attached.hooks)
    this.consumer = new Consumer(runtime, this.#calls)
    this.#transport = platform.createTransport?.(runtime) ?? localTransport(runtime, this.consumer)
    this.#relay = createRelay(runtime, this.#transport)
  }

  /** Checks and migrates the database. @throws HF_CONFIG_INVALID, HF_DB_*, HF_MIGRATION_* (effect none) */
  migrate(): Promise<MigrateResult> {
    const { work, database, keyring, world } = this.runtime
    const shard = placementOf(this.runtime).name
    return this.#explained(async () => {
      if (keyring !== undefined) await keyring.load(world.timers)
      for (const { attached } of this.#extensions) await attached.beforeMigrations?.()
      await claimSchema(database, work.name, { jobs: work.jobs })
      const migrated = await migrate(database, this.#platform.migrations ?? [], {
        features: this.#selectTables(),
        checkSchema: this.#platform.checkSchema,
        onReinitialized: () => createLogger(this.runtime).warn(REINITIALIZED_MESSAGE),
        isSchemaDefault: work.db.schemaName === undefined,
        subject: shard === '' ? work.name : `${work.name}/${shard}`,
      })
      this.#installed = await listInstalledFeatures(database)
      await this.#restoreCheck?.run()
      if (this.#has(JOB_TABLES)) await declareJobs(this.runtime)
      for (const each of this.#installedExtensions()) await each.afterMigrations?.(migrated)
      // No other process can have this database open, so any previous lease holder is dead.
      if (database.exclusive) await expireAllLeases(database)
      return migrated
    })
  }

  /** Refuses a release that cannot continue the work of earlier ones, and otherwise registers it. */
  activate(): Promise<void> {
    return this.#explained(async () => {
      await verifyClients(this.runtime)
      const active = this.#createLoops()
      this.#active = active
      if (this.#has(WORKFLOW_TABLES)) await this.#workflows.admitRelease()
      for (const loop of active.loops) await loop.verify?.()
      for (const each of this.#installedExtensions()) await each.beforeStart?.()
      await admitSubscribers(this.runtime)
      await activateSubscriptions(this.runtime)
      // A release that has been refused must not shut the running one out.
      const { keyring, database } = this.runtime
      if (keyring !== undefined)
        await database.transaction({ timeoutMs: 30_000 }, (tx) =>
          tx.query('select hf.require_encryption($1)', [keyring.isRequired]),
        )
    })
  }

  /** Starts the relay and the loops. */
  start(): void {
    this.#relay.start()
    if (!this.#isStopping) for (const loop of this.#active?.loops ?? []) loop.start()
  }

  /** Runs the work that is due. See `RunningWorker.settle`. */
  async settle(options?: SettleOptions): Promise<SettleResult> {
    // A pause that has just begun or ended must apply already.
    if (this.runtime.shutdown?.deadline === undefined) await this.overrideWatcher.verify()
    return settle(this.runtime, this.#active?.jobRunner, options)
  }

  /** Returns the current state. It never rejects, and takes at most about 2 seconds. */
  inspect(phase: WorkerSnapshot['phase']): Promise<WorkerSnapshot> {
    return this.#inspector.inspect(phase)
  }

  /** Lists what keeps the relay from delivering events. */
  readonly relayHealth: Relay['health'] = () => this.#relay.health()

  /** Starts no more jobs, and waits for the running ones until the deadline of the shutdown. */
  async stopLoops(): Promise<void> {
    this.#isStopping = true
    await Promise.all((this.#active?.loops ?? []).map((loop) => loop.stop()))
  }

  /** Sends no more events, and waits for the deliveries in progress. */
  async stopRelay(): Promise<void> {
    await this.#relay.stop()
    await this.#transport.drain?.()
  }

  async close(): Promise<void> {
    for (const { attached } of this.#extensions) await attached.close?.()
    await this.runtime.database.close()
  }

  #has({ name }: TableSet): boolean {
    return this.#installed.has(name)
  }

  #installedExtensions(): readonly AttachedExtension<R>[] {
    return this.#extensions
      .filter(({ extension: { tables } }) => tables === undefined || this.#has(tables.set))
      .map(({ attached }) => attached)
  }

  #selectTables(): readonly FeatureTables[] {
    const added = this.#extensions.flatMap(({ extension }) => extension.tables ?? [])
    const used = added.filter(({ isUsed }) => isUsed).map(({ set }) => set)
    return selectTables(
      [...WORK_TABLES, ...added.map(({ set }) => set)],
      [...listWorkTables(this.runtime.work), ...used],
    )
  }

  #createLoops(): Active {
    const { runtime } = this
    const jobRunner = this.#createJobRunner()
    const loops = this.#installedExtensions().flatMap((each) => each.createLoops?.() ?? [])
    if (jobRunner !== undefined) loops.unshift(jobRunner.loop)
    const orphanMonitor = new OrphanMonitor(runtime, [
      eventOrphans(runtime.work),
      ...(this.#has(JOB_TABLES) ? [JOB_ORPHANS] : []),
    ])
    loops.push(this.overrideWatcher, orphanMonitor)
    if (this.#restoreCheck !== undefined)
      loops.push(this.#restoreCheck, watchAtomicCommits(runtime))
    return { loops, jobRunner, orphanMonitor }
  }

  #createJobRunner(): Active['jobRunner'] {
    const { runsJob = () => true } = this.#platform
    const { isFirst } = placementOf(this.runtime)
    const jobs = this.runtime.work.jobs.filter(
      ({ name, schedule }) => runsJob(name) && (schedule === undefined || isFirst),
    )
    if (jobs.length === 0) return undefined
    return createJobRunner(this.runtime, jobs, {
      engine: this.#jobs,
      calls: this.#calls,
      createRunAttempt: (options, slot) => createRunAttempt(options, slot, this.#workflows),
    })
  }

  /** Continues after the tables were truncated under the running worker. */
  async #reinitialize(): Promise<void> {
    const { database, work } = this.runtime
    // With the mark, no table has to be locked while the worker uses it.
    await database.transaction({ timeoutMs: 10_000 }, markIfTruncated)
    await claimSchema(database, work.name, { jobs: work.jobs })
    if (await reinitializeIfEmptied(database))
      createLogger(this.runtime).warn(REINITIALIZED_MESSAGE)
  }

  #poolUsage(): PoolUsage | undefined {
    const usage = this.#platform.connections.usage?.()
    const waiting = this.runtime.database.share?.waiting ?? 0
    return usage && { ...usage, waiting: usage.waiting + waiting }
  }

  async #measure(timeoutMs: number): Promise<WorkSnapshot> {
    const { database, work } = this.runtime
    const [snapshot, jobs, ...added] = await Promise.all([
      measureDatabase(database, work, timeoutMs),
      this.#has(JOB_TABLES) ? measureJobs(this.runtime, timeoutMs) : [],
      ...this.#installedExtensions().flatMap((each) => each.measure?.(timeoutMs) ?? []),
    ])
    const orphaned = this.#active?.orphanMonitor.counts ?? []
    return Object.assign(
      snapshot,
      jobs.length > 0 && { jobs },
      ...added,
      orphaned.length > 0 && { orphaned },
    )
  }

  async #explained<T>(step: () => Promise<T>): Promise<T> {
    try {
      return await step()
    } catch (error) {
      throw await explainStandbyWait(this.runtime.database, error)
    }
  }
}

/** The parts that depend on which tables exist. */
interface Active {
  readonly loops: readonly BackgroundWorker[]
  readonly jobRunner: ReturnType<typeof createJobRunner> | undefined
  readonly orphanMonitor: OrphanMonitor
}
