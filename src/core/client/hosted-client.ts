/**
 * The client of a process that runs a worker or services. It uses their pools.
 */
import { SchemaLookup } from '../db/schema-lookup.ts'
import { ChangeFeed } from '../jobs/change-feed.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { WatchedOverrides } from '../operate/overrides/watcher.ts'
import type { Application } from '../runtime/work.ts'
import { createHoldfast, type Holdfast, serviceOfSubject } from './client.ts'
import type { Backend, Subject } from './client-backend.ts'
import { ConfiguredSchema, type SchemaOptions } from './configured-schema.ts'
import { DatabaseCalls } from './database-calls.ts'

/** A worker of this process, as its client sees it. */
export interface HostedWorker {
  readonly runtime: Runtime
  readonly overrides: WatchedOverrides
}

/**
 * Returns the client for the running workers. It leaves about half of each pool to the work that they run.
 *
 * @param source - The options with which the workers have started, and their keys.
 * @param find - Returns the worker with a name, or without one the worker whose database `respondOnce` uses.
 * @param isReplaced - True if a reload has stopped the worker's work, but not its client.
 */
export function createHostedClient(
  application: Application,
  source: SchemaOptions & Pick<Backend, 'keyring'>,
  find: (name: string | undefined) => HostedWorker,
  isReplaced: () => boolean = () => false,
): Holdfast {
  const workerOf = (subject: Subject): HostedWorker => find(serviceOfSubject(application, subject))
  const callsByWorker = new Map<HostedWorker, DatabaseCalls>()
  const callsOf = (subject: Subject): DatabaseCalls => {
    const worker = workerOf(subject)
    const { database } = worker.runtime
    const calls =
      callsByWorker.get(worker) ??
      new DatabaseCalls(database, Math.ceil((database.share?.poolSize ?? 1) / 2))
    callsByWorker.set(worker, calls)
    return calls
  }
  const feeds = new Map<HostedWorker, ChangeFeed>()
  const feedOf = (subject: Subject): ChangeFeed =>
    feeds.getOrInsertComputed(workerOf(subject), ({ runtime }) => new ChangeFeed(runtime))
  const lookup = new SchemaLookup(new ConfiguredSchema(application, source))
  return createHoldfast({
    application,
    keyring: source.keyring,
    place: (executor) => lookup.place(executor),
    transact: (subject, work) => callsOf(subject).transact(work),
    autocommit: (subject, work) => work(callsOf(subject).autocommit),
    readByIndex: (subject, work) => work(callsOf(subject).byIndex),
    awaitCommits: (subject) => workerOf(subject).runtime.database.awaitCommits?.(),
    withDatabase: async (work) => work(find(undefined).runtime.database),
    feedOf,
    isDraining: (subject) =>
      workerOf(subject).runtime.shutdown?.deadline !== undefined && !isReplaced(),
    onOverride: (subject) => workerOf(subject).overrides.refresh(),
    onTelemetry: (subject, event) => workerOf(subject).runtime.onTelemetry(event),
  })
}
