/**
 * What a worker does for its jobs: it declares them when it starts, and runs them.
 */
import type { Runtime } from '../runtime/runtime.ts'
import { findTarget } from '../jobs/slot-target.ts'
import { declareStatement } from '../jobs/declarations.ts'
import type { Job } from '../model/jobs/job.ts'
import { JobEngine } from '../jobs/engine.ts'
import type { Calls } from '../runtime/calls.ts'
import { createJobWorker, type CreateRunAttempt } from '../jobs/worker.ts'
import type { JobRunner } from '../jobs/settle.ts'
import { type BackgroundWorker, combineWorkers } from '../runtime/background/background-worker.ts'
import { StatisticsRecorder } from '../operate/overview/recorder.ts'
import { JobScheduler } from '../jobs/scheduler.ts'
import { createHeartbeat } from '../jobs/live-workers.ts'

/** Records the declared jobs, after the migrations. */
export async function declareJobs({ work, database }: Runtime): Promise<void> {
  if (work.jobs.length === 0) return
  // An invalid input of a declared schedule fails the start instead of the first slot.
  for (const job of work.jobs)
    if (job.schedule?.starts !== undefined) await findTarget(work, job, undefined)
  await database.queryAll([declareStatement(work.jobs, 'replace')])
}

/** Creates the queue's worker, the scheduler and the heartbeat for `jobs`. `loop` starts and stops them all. */
export function createJobRunner(
  runtime: Runtime,
  jobs: readonly Job[],
  parts: {
    readonly engine: JobEngine
    readonly calls: Calls
    readonly createRunAttempt: CreateRunAttempt
  },
): JobRunner & { readonly loop: BackgroundWorker } {
  const { engine, calls, createRunAttempt } = parts
  // A simulated service has no `settings`, and no console that would read its statistics.
  const statistics = runtime.settings && new StatisticsRecorder(runtime, jobs)
  const worker = createJobWorker(runtime, calls, engine, jobs, statistics, createRunAttempt)
  const scheduler = new JobScheduler(runtime, engine, jobs)
  const heartbeat = createHeartbeat(runtime, jobs, () => statistics?.listRenewals() ?? [])
  const loops = combineWorkers([worker, scheduler, heartbeat, engine.watched])
  return { jobs, worker, scheduler, statistics, loop: statistics?.around(loops) ?? loops }
}
