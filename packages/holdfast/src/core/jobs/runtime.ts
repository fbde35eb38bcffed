/**
 * Gives the handlers of a running service access to its jobs, and connects them to the workers.
 */
import type { Executor } from '../db/connection.ts'
import { frameworkExecutor } from '../db/framework-schema.ts'
import type { Transaction } from '../db/database.ts'
import { whenVisible } from '../db/distribution.ts'
import type { StoredValues } from '../runtime/background/stored-values.ts'
import { lazyObject } from '../runtime/lazy.ts'
import type { ServiceContext, ServiceHooks } from '../../services/context/service-context.ts'
import type { WorkAttempt } from '../queue/kind.ts'
import { canStart } from '../../services/model/worker-system.ts'
import type { Job } from '../model/jobs/job.ts'
import type { JobReference } from '../model/jobs/job-client.ts'
import type { Principal } from '../model/principal.ts'
import {
  captureContext,
  currentActor,
  currentContext,
  currentPrincipal,
} from '../telemetry/context.ts'
import type { AttemptOptions } from './attempt.ts'
import { createJobReader, createJobWait, createJobWriter, type WithJob } from './client.ts'
import type { JobAccess } from './enqueue.ts'
import type { JobRunner } from './settle.ts'
import type { CallerStore, StoreTransaction, WithStore } from './store.ts'
import { jobValues } from './values.ts'

/** The channel on which workers learn of new jobs. */
export const JOBS_CHANNEL = 'hf.jobs'

/** Wakes the workers of all processes for each of the names in `$1`. */
const NOTIFY = `select pg_notify('${JOBS_CHANNEL}', name)::text from unnest($1::text[]) as name`

/** A process sends at most one `NOTIFY` in this time. The names that become ready meanwhile share the next one. */
const NOTIFY_MS = 20

const { invalidValue } = jobValues

const runtimes = new WeakMap<ServiceContext, JobRuntime>()

/** Returns the runtime for the context that `Feature.attach` receives. */
export function jobRuntimeOf(context: ServiceContext): JobRuntime {
  const runtime = runtimes.get(context) ?? new JobRuntime(context)
  runtimes.set(context, runtime)
  return runtime
}

/** The jobs of one database of a running service. */
export class JobRuntime {
  /** The worker, if this process runs jobs. `onReady` returns true if no other process has to be notified. */
  worker: { onReady(name: string): boolean; onCanceled(): void } | undefined
  /** What `settle` waits for, if this process runs jobs. */
  runner: JobRunner | undefined
  /** Creates the attempt for a claimed run of a workflow. `core/workflows` sets it. */
  createRunAttempt: ((options: AttemptOptions) => WorkAttempt) | undefined
  readonly #context: ServiceContext
  readonly #unsentNames = new Set<string>()
  #notifiedMs = -Infinity

  constructor(context: ServiceContext) {
    this.#context = context
  }

  /** Adds `jobs` to handlers. Its functions act for the current operation, wherever they are called. */
  readonly hooks: ServiceHooks = {
    openWriteScope: (context, { tx, bind, track }) => {
      const jobs = lazyObject(() => {
        const withJob: WithJob = async (job, work) => work(this.open(context, tx, job))
        const withStore: WithStore = async (given, work) => {
          for (const job of given) findJob(context, job)
          return work(this.openStore(context, tx))
        }
        const visible: WithStore = bind((given, work) =>
          track(whenVisible(context.database, withStore(given, work))),
        )
        return createJobWriter(
          bind((job, work) => track(withJob(job, work))),
          bind((given, work) => track(withStore(given, work))),
          visible,
        )
      })
      return { members: { jobs } }
    },
    openReadScope: (context, tx, onIndirectRead) => ({
      jobs: createJobReader(
        captureContext()(toRead(context, frameworkExecutor(tx), onIndirectRead)),
      ),
    }),
    openPrepareScope: (context, { abort, bind, onIndirectRead }) => ({
      jobs: lazyObject(() => {
        const withStore = bind(toRead(context, context.database, onIndirectRead))
        const wait = createJobWait(withStore, () => ({ world: context.world, abort }))
        return { ...createJobReader(withStore), wait: bind(wait) }
      }),
    }),
  }

  /** Opens the table for the current principal in a transaction of `context`. */
  openStore(
    context: ServiceContext,
    tx: Transaction,
    values: StoredValues = jobValues,
  ): CallerStore {
    const executor = frameworkExecutor(tx)
    const onChange: StoreTransaction['onChange'] = (name, change, ids) =>
      this.#tellAfterCommit(context, tx, name)(change, ids)
    return {
      ...openReadStore(context, executor, values),
      transact: (work) => work({ executor, onChange }),
    }
  }

  /** Opens a job for the current principal in a transaction of `context`. @throws HF_JOB_INVALID */
  open(context: ServiceContext, tx: Transaction, reference: JobReference): JobAccess {
    return {
      ...openJob(context, frameworkExecutor(tx), reference),
      defer: (statement) => tx.frameworkDefer(statement),
      onChange: this.#tellAfterCommit(context, tx, reference.name),
    }
  }

  #tellAfterCommit(context: ServiceContext, tx: Transaction, job: string): JobAccess['onChange'] {
    const subject = { service: context.service.name, job }
    const traceId = currentContext()?.trace.traceId
    return (change, ids) =>
      tx.afterCommit(() => {
        for (const id of ids) context.onTelemetry({ type: 'job', ...subject, id, change, traceId })
        if (change === 'enqueued') this.announce(job)
        else this.worker?.onCanceled()
      })
  }

  /** Wakes the workers after a commit that has made jobs ready. */
  announce(name: string): void {
    const { database, world } = this.#context
    if (this.worker?.onReady(name) === true || database.isServer !== true) return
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

function toRead(
  context: ServiceContext,
  executor: Executor,
  onIndirectRead?: () => void,
): WithStore {
  return async (jobs, work) => {
    for (const job of jobs) findJob(context, job)
    const store = openReadStore(context, executor, jobValues)
    return whenVisible(context.database, work(store)).finally(onIndirectRead)
  }
}

/** Returns a store that reads only the work of the current principal's tenant. */
export function openReadStore(
  context: ServiceContext,
  executor: Executor,
  values: StoredValues,
): CallerStore {
  assertPlaced(context, values)
  return {
    executor,
    tenant: currentActor()?.tenant ?? '',
    isConfined: currentPrincipal() !== undefined,
    declared: context.service.jobs,
    transact: () => Promise.reject(values.invalidValue('this handler can only read')),
  }
}

function assertPlaced(context: ServiceContext, values: StoredValues): void {
  if (context !== context.shards?.unsharded) return
  const work = values === jobValues ? 'jobs' : 'workflows'
  throw values.invalidValue(
    `the ${work} of a sharded service can be used only by a handler that has a shard key`,
  )
}

function findJob({ service }: ServiceContext, reference: JobReference): Job {
  // Only `job` creates references.
  const job = reference as Job
  if (canStart(service, job)) return job
  throw invalidValue(`'${reference.name}' is not in the \`jobs\` of service '${service.name}'`)
}

function openJob(context: ServiceContext, executor: Executor, reference: JobReference): JobAccess {
  const { world } = context
  const job = findJob(context, reference)
  assertPlaced(context, jobValues)
  const principal = currentPrincipal()
  return {
    job,
    executor,
    world,
    principal: currentActor(),
    place: placementOf(context, job, principal),
    placeKey: (key) => assertKeyIsHere(context, job, principal, key),
    onChange() {},
  }
}

/**
 * Checks that `setRate` runs in the bucket of the jobs with this key, where their claims read the rate. The
 * shard key of those jobs is either the tenant or the key (`placementOf`). If `shardBy` fails without an
 * input, it must be the key.
 */
function assertKeyIsHere(
  { shards, bucket }: ServiceContext,
  { name, shardBy }: Job,
  principal: Principal | undefined,
  key: string,
): void {
  if (shards === undefined || shardBy === undefined) return
  const bucketBy = (keyOf: typeof shardBy): number =>
    shards.place(keyOf, { input: undefined, principal }, `job '${name}'`).bucket
  let placed: number
  try {
    placed = bucketBy(shardBy)
  } catch {
    placed = bucketBy(() => key)
  }
  if (placed !== bucket)
    throw invalidValue(`setRate needs a handler with the shard key of the jobs of '${name}'`)
}

/**
 * Returns the function that checks the shard key of a new job, if the service is sharded. A job commits with
 * the handler that enqueues it, so both must be in one bucket. So must all jobs that share a `maxPerKey`,
 * because each shard counts only its own jobs.
 */
export function placementOf(
  { shards, bucket }: ServiceContext,
  job: Job,
  principal: Principal | undefined,
  values: StoredValues = jobValues,
): JobAccess['place'] {
  const { shardBy, concurrency, rate } = job
  const name = job.workflow ?? job.name
  if (shards === undefined || shardBy === undefined) return undefined
  return (input, key) => {
    const placed = shards.place(shardBy, { input, principal }, `job '${name}'`)
    if (placed.bucket !== (bucket ?? placed.bucket))
      throw values.invalidValue(
        `'${name}' must have the same shard key as the handler that ${job.workflow ? 'starts' : 'enqueues'} it`,
      )
    const isPerKey = (concurrency.maxPerKey ?? rate?.maxPerKey) !== undefined
    if (!isPerKey || placed.key === key || placed.key === principal?.tenant) return placed.key
    throw values.invalidValue(
      `'${name}' has a maxPerKey, so its shard key must be its \`key\` or its tenant`,
    )
  }
}
