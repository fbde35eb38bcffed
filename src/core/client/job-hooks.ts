/**
 * Gives handlers the `jobs` object, on the transaction or the database that each has.
 */
import type { Executor } from '../db/connection.ts'
import { whenVisible } from '../db/distribution.ts'
import { frameworkExecutor } from '../db/framework-schema.ts'
import { createJobReader, createJobWait, createJobWriter, type WithJob } from './job-verbs.ts'
import { findJob, type JobEngine, openReadStore } from '../jobs/engine.ts'
import type { WithStore } from '../jobs/store.ts'
import { jobValues } from '../jobs/values.ts'
import type { JobWriter } from '../model/jobs/job-client.ts'
import { watchWith } from '../operate/search/waits.ts'
import type { WriteScope } from '../runtime/handler-hooks.ts'
import { lazyObject } from '../runtime/lazy.ts'
import type { HandlerHooks, Runtime } from '../runtime/runtime.ts'
import { captureContext } from '../telemetry/context.ts'

/** Adds `jobs` to handlers. Its functions act for the current operation, wherever they are called. */
export function createJobHooks(engine: JobEngine): HandlerHooks {
  return {
    openWriteScope: (context, scope) => ({
      members: { jobs: lazyObject(() => openWriter(engine, context, scope)) },
    }),
    openReadScope: (context, tx, onIndirectRead) => ({
      jobs: createJobReader(
        captureContext()(toRead(context, frameworkExecutor(tx), onIndirectRead)),
      ),
    }),
    openPrepareScope: (context, { abort, bind, onIndirectRead }) => ({
      jobs: lazyObject(() => {
        const withStore = bind(toRead(context, context.database, onIndirectRead))
        const watch = watchWith(engine.feed)
        const wait = createJobWait(withStore, () => ({ world: context.world, abort, watch }))
        return { ...createJobReader(withStore), wait: bind(wait) }
      }),
    }),
  }
}

function openWriter(
  engine: JobEngine,
  context: Runtime,
  { tx, bind, track }: WriteScope,
): JobWriter {
  const withJob: WithJob = async (job, work) => work(engine.open(context, tx, job))
  const withStore: WithStore = async (given, work) => {
    for (const job of given) findJob(context, job)
    return work(engine.openStore(context, tx))
  }
  const visible: WithStore = bind((given, work) =>
    track(whenVisible(context.database, withStore(given, work))),
  )
  return createJobWriter(
    bind((job, work) => track(withJob(job, work))),
    bind((given, work) => track(withStore(given, work))),
    visible,
  )
}

function toRead(context: Runtime, executor: Executor, onIndirectRead?: () => void): WithStore {
  return async (jobs, work) => {
    for (const job of jobs) findJob(context, job)
    const store = openReadStore(context, executor, jobValues)
    return whenVisible(context.database, work(store)).finally(onIndirectRead)
  }
}
