/**
 * Runs a worker that has a process to itself, or shares one only with the application: its dependencies, the steps of
 * its start, and those of its shutdown. It uses only its platform, so the simulator runs the same code.
 *
 * Invariants:
 *   configuration-before-migration: A release with an invalid configuration migrates nothing.
 *   database-closes-last: The dependencies and the database are closed only after jobs and deliveries have ended.
 */
import { createWorker, type Worker, type WorkerPlatform } from './create-worker.ts'
import {
  checkConfigurations,
  checkReplacements,
  Dependencies,
  type DependencySources,
} from './dependencies.ts'
import type { WorkerSnapshot } from '../metrics/snapshot.ts'
import type { Work } from '../runtime/work.ts'
import type { MigrateResult } from '../schema/migrate.ts'
import { borrowPool } from './borrowed-pool.ts'
import { Deadline } from '../base/time/deadline.ts'
import type { Extension } from './extension.ts'
import { HoldfastError } from '../base/errors/error.ts'

/** What `launchWorker` needs. */
export type LaunchPlatform = Omit<WorkerPlatform, 'use' | 'shutdown'> &
  DependencySources & {
    /** How long running jobs may continue once draining begins. */
    readonly shutdownGraceMs: number
  }

/** A worker that has started. */
export interface LaunchedWorker {
  readonly worker: Worker
  /** Returns the current state. It never rejects. */
  inspect(): Promise<WorkerSnapshot>
  /** Stops the worker. Only the first call can choose the time that running jobs get. */
  drain(graceMs?: number): Promise<void>
  /** Like `drain`, but leaves the database open. */
  stopWork(): Promise<void>
}

/** Starts a worker. If that fails, it closes the database. @throws the errors of `startWorker`. */
export async function launchWorker(work: Work, platform: LaunchPlatform): Promise<LaunchedWorker> {
  const { world } = platform
  let preparing: Promise<MigrateResult> | undefined
  const prepare = (): Promise<MigrateResult> => (preparing ??= migrateAndActivate(worker))
  const pool = borrowPool(work, () => prepare().then(() => platform.database))
  const dependencies = new Dependencies(work, world.timers, platform, pool)
  const shutdown: { deadline?: Deadline } = {}
  const worker: Worker = createWorker(work, { ...platform, use: dependencies.use, shutdown }, [
    REFUSE_SHARD,
  ])
  let phase: WorkerSnapshot['phase'] = 'starting'
  const enterPhase = (next: typeof phase, detail: string): void => {
    phase = next
    worker.runtime.onTelemetry({ type: 'lifecycle', service: work.name, phase, detail })
  }
  const finishWork = async (graceMs: number): Promise<readonly string[]> => {
    shutdown.deadline = Deadline.in(world.clock, graceMs)
    enterPhase('draining', `running jobs get ${graceMs} ms`)
    await Promise.all([worker.stopLoops(), worker.stopRelay()])
    return dependencies.close()
  }
  let finishing: Promise<readonly string[]> | undefined
  const stopWork = async (): Promise<void> => {
    await (finishing ??= finishWork(platform.shutdownGraceMs))
  }
  const stop = async (graceMs: number): Promise<void> => {
    const unclosed = await (finishing ??= finishWork(graceMs))
    await worker.close()
    enterPhase('stopped', describeStop(unclosed))
  }
  let stopping: Promise<void> | undefined
  const drain = (graceMs = platform.shutdownGraceMs): Promise<void> => (stopping ??= stop(graceMs))
  try {
    enterPhase('starting', `jobs: ${work.jobs.length}, subscriptions: ${work.subscriptions.length}`)
    checkReplacements([work], platform.replacements)
    await checkConfigurations([work], world.timers, platform)
    await dependencies.open(worker.runtime)
    const migrated = await prepare()
    worker.start()
    enterPhase('ready', describeMigrations(migrated))
  } catch (error) {
    await Promise.allSettled([drain()])
    throw error
  }
  return { worker, inspect: () => worker.inspect(phase), drain, stopWork }
}

async function migrateAndActivate(worker: Worker): Promise<MigrateResult> {
  const migrated = await worker.migrate()
  await worker.activate()
  return migrated
}

/** Without the sharding extension, a worker would run jobs while their buckets move, and so could repeat them. */
const REFUSE_SHARD: Extension = {
  attach: ({ database }) => ({
    async beforeMigrations() {
      const text = `select where to_regclass('hf.shard_identity') is not null`
      if ((await database.query(text)).rowCount === 0) return
      const partial = `select from hf.shard_identity
        where buckets > (select count(*) from hf.shard_bucket where state = 'owned')`
      if ((await database.query(partial)).rowCount === 0) return
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail:
          'this database is a shard and has only a part of the data, so `startWorker` cannot use it',
        fix: 'Run the work with `serve`, on a database that is declared with `sharded`.',
      })
    },
  }),
}

/** Returns the detail of the event for the phase `stopped`. */
export function describeStop(unclosed: readonly string[]): string {
  const suffix = unclosed.length === 0 ? '' : `; failed to close: ${unclosed.join(', ')}`
  return `nothing in flight${suffix}`
}

/** Returns the detail of the event for the phase `ready`. */
export function describeMigrations({ applied, adopted, newer }: MigrateResult): string {
  const serviceMigrations = applied.filter(({ scope }) => scope === 'service')
  const byOtherTool =
    adopted.length === 0 ? '' : `; already applied by another tool: ${adopted.length}`
  const files = serviceMigrations.map(({ fileName }) => fileName).join(', ')
  const withoutFiles = applied.length === 0 ? 'none' : "only Holdfast's own"
  const summary = `migrations applied: ${files || withoutFiles}${byOtherTool}`
  if (newer.length === 0) return summary
  const newerFiles = newer.map(({ scope, fileName }) => `${scope}/${fileName}`)
  return `${summary}; by a newer release: ${newerFiles.join(', ')}`
}
