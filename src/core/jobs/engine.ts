/**
 * Opens jobs in the transactions of a worker, and wakes the workers after their commits.
 */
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
import { quoteOwner } from '../model/worker-name.ts'

/** Wakes the workers of all processes for each of the names in `$1`. */
const NOTIFY = `select pg_notify('${JOBS_CHANNEL}', name)::text from unnest($1::text[]) as name`

/** A process sends at most one `NOTIFY` in this time. The names that become ready meanwhile share the next one. */
const NOTIFY_MS = 20

const { invalidValue } = jobValues

/** The queue's worker, as the engine wakes it. `onReady` returns true if no other process has to be notified. */
export interface LocalWorker {
  onReady(name: string): boolean
  onCanceled(): void
}

/** The jobs of one database. */
export class JobEngine {
  #worker: LocalWorker | undefined
  readonly #context: Runtime
  readonly #unsentNames = new Set<string>()
  #notifiedMs = -Infinity

  constructor(context: Runtime) {
    this.#context = context
  }

  /** Makes the jobs that this process enqueues or cancels reach its own worker at once. */
  wakeOnChanges(worker: LocalWorker): void {
    this.#worker = worker
  }

  /** Opens the table for the current principal in a transaction of `context`. */
  openStore(context: Runtime, tx: Transaction, values: StoredValues = jobValues): CallerStore {
    const executor = frameworkExecutor(tx)
    const onChange: StoreTransaction['onChange'] = (name, change, ids) =>
      this.#tellAfterCommit(context, tx, name)(change, ids)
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
    }
  }

  #tellAfterCommit(context: Runtime, tx: Transaction, job: string): JobAccess['onChange'] {
    const subject = { service: context.work.name, job }
    const traceId = currentContext()?.trace.traceId
    return (change, ids) =>
      tx.afterCommit(() => {
        for (const id of ids) context.onTelemetry({ type: 'job', ...subject, id, change, traceId })
        if (change === 'enqueued') this.announce(job)
        else this.#worker?.onCanceled()
      })
  }

  /** Wakes the workers after a commit that has made jobs ready. */
  announce(name: string): void {
    const { database, world } = this.#context
    if (this.#worker?.onReady(name) === true || database.isServer !== true) return
    const isScheduled = this.#unsentNames.size > 0
    this.#unsentNames.add(name)
    if (isScheduled) return
    const waitMs = this.#notifiedMs + NOTIFY_MS - world.clock.monotonicMs()
    if (waitMs > 0) world.timers.after(waitMs, () => this.#notify())
    else this.#notify()
  }

  #notify(): void {
    const { database, world } = this.#context
    const names = [...this.#unsentNames]
    this.#unsentNames.clear()
    this.#notifiedMs = world.clock.monotonicMs()
    // A failed notification is ignored. The next poll finds the jobs anyway, and reports a failure of the
    // database.
    database.query(NOTIFY, [names]).catch(() => undefined)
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
    principal: currentActor(),
    place: placement.checkNewJob(context, job, principal, jobValues),
    placeKey: (key) => placement.assertRateKeyIsHere(context, job, principal, key, jobValues),
    onChange() {},
  }
}
