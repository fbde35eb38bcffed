/**
 * Opens jobs in the transactions of a worker, and wakes the workers after their commits.
 */
import { Announcer, WAKE_INTERVAL_MS } from '../db/announcer.ts'
import { ANY_CHANGE } from '../db/producer.ts'
import type { Executor } from '../db/connection.ts'
import { frameworkExecutor } from '../db/framework-schema.ts'
import type { Transaction } from '../db/database.ts'
import type { StoredValues } from '../runtime/background/stored-values.ts'
import { placementOf, type Runtime } from '../runtime/runtime.ts'
import { canStart } from '../runtime/work.ts'
import type { Job } from '../model/jobs/job.ts'
import type { JobReference } from '../model/jobs/job-client.ts'
import { currentActor, currentContext, currentPrincipal } from '../telemetry/context.ts'
import { type JobAccess, JOBS_CHANNEL } from './enqueue.ts'
import type { CallerStore, StoreTransaction } from './store.ts'
import { jobValues } from './values.ts'
import { WatchedWork } from './watched-work.ts'
import { ChangeFeed } from './change-feed.ts'
import { DUE_SOON, WOKEN } from '../queue/kind.ts'
import { quoteOwner } from '../model/worker-name.ts'

const { invalidValue } = jobValues

/** The queue's worker, as the engine wakes it. `onReady` returns true if no other process has to be notified. */
export interface LocalWorker {
  onReady(name: string): boolean
  onCanceled(): void
}

/** The jobs of one database. */
export class JobEngine {
  readonly watched: WatchedWork
  /** For the waits of handlers. */
  readonly feed: ChangeFeed
  #worker: LocalWorker | undefined
  readonly #announcer: Announcer

  constructor(context: Runtime) {
    this.watched = new WatchedWork(context)
    this.feed = new ChangeFeed(context)
    this.#announcer = new Announcer(context, JOBS_CHANNEL, WAKE_INTERVAL_MS)
  }

  /** Makes the jobs that this process enqueues or cancels reach its own worker at once. */
  wakeOnChanges(worker: LocalWorker): void {
    this.#worker = worker
  }

  /** Opens the table for the current principal in a transaction of `context`. */
  openStore(context: Runtime, tx: Transaction, values: StoredValues = jobValues): CallerStore {
    const executor = frameworkExecutor(tx)
    const onChange: StoreTransaction['onChange'] = (name, change, ids) => {
      // A change of a run also affects its descendants, which have other names.
      tx.afterCommit(() => this.#announcer.send(ANY_CHANGE))
      return this.#tellAfterCommit(context, tx, name)(change, ids)
    }
    return {
      ...openReadStore(context, executor, values),
      transact: (work) => work({ executor, onChange }),
    }
  }

  /** Opens a job for the current principal in a transaction of `context`. @throws HF_JOB_INVALID */
  open(context: Runtime, tx: Transaction, reference: JobReference): JobAccess {
    return {
      ...openJob(context, frameworkExecutor(tx), reference),
      defer: (statement) => tx.frameworkDefer(statement),
      onChange: this.#tellAfterCommit(context, tx, reference.name),
      onDueSoon: () => tx.afterCommit(() => this.announceDueSoon(reference.name)),
    }
  }

  #tellAfterCommit(context: Runtime, tx: Transaction, job: string): JobAccess['onChange'] {
    const subject = { service: context.work.name, job }
    const traceId = currentContext()?.trace.traceId
    return (change, ids) =>
      tx.afterCommit(() => {
        for (const id of ids) context.onTelemetry({ type: 'job', ...subject, id, change, traceId })
        if (change === 'canceled') this.announceCancellation()
        else if (ids.length === 0) this.announceToRunning(job)
        else this.announce(job)
      })
  }

  /** Wakes the workers after a commit that has made jobs ready. */
  announce(name: string): void {
    if (this.#worker?.onReady(name) !== true) this.#announcer.send(name)
  }

  /** Like `announce`, for a change that may also concern a run that any worker has, such as an event. */
  announceToRunning(name: string): void {
    this.#worker?.onReady(name)
    this.#announcer.send(name)
  }

  /** Like `announce`, for the end of a child. Its parent is now ready, or it may be running on any worker. */
  announceToParent(name: string): void {
    if (this.#worker?.onReady(name) === true) this.#announcer.send(name + WOKEN)
    else this.#announcer.send(name)
  }

  /** Tells the workers after a commit that has added a job whose delay ends before they would poll. */
  announceDueSoon(name: string): void {
    this.#announcer.send(name + DUE_SOON)
  }

  /** Tells the workers after a commit that may have canceled running jobs. */
  announceCancellation(): void {
    this.#worker?.onCanceled()
    this.#announcer.send(ANY_CHANGE)
  }
}

/** Returns a store that reads only the work of the current principal's tenant. */
export function openReadStore(
  context: Runtime,
  executor: Executor,
  values: StoredValues,
): CallerStore {
  placementOf(context).assertHasKey(context, values, values === jobValues ? 'jobs' : 'workflows')
  return {
    executor,
    tenant: currentActor()?.tenant ?? '',
    isConfined: currentPrincipal() !== undefined,
    declared: context.work.jobs,
    keyring: context.keyring,
    transact: () => Promise.reject(values.invalidValue('this handler can only read')),
  }
}

/** Returns the job that a reference names. @throws HF_JOB_INVALID if the worker may not start it. */
export function findJob({ work }: Runtime, reference: JobReference): Job {
  // Only `job` creates references.
  const job = reference as Job
  if (canStart(work, job)) return job
  throw invalidValue(`'${reference.name}' is not in the \`jobs\` of ${quoteOwner(work.name)}`, {
    fix: 'Add the job to `jobs`. Check that the first argument is the result of `job`.',
  })
}

function openJob(context: Runtime, executor: Executor, reference: JobReference): JobAccess {
  const { world } = context
  const job = findJob(context, reference)
  const placement = placementOf(context)
  placement.assertHasKey(context, jobValues, 'jobs')
  const principal = currentPrincipal()
  return {
    job,
    executor,
    world,
    keyring: context.keyring,
    principal: currentActor(),
    place: placement.checkNewJob(context, job, principal, jobValues),
    placeKey: (key) => placement.assertRateKeyIsHere(context, job, principal, key, jobValues),
    onChange() {},
  }
}
