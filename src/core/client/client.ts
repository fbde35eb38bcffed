/**
 * The client with which an application starts and manages work (ADR 0121). `connect`, `startWorker`, `serve`, `mount`
 * and the test kit differ only in their `Backend`.
 *
 * Invariants:
 *   in-writes-only-its-transaction: A call of `in(tx)` writes its work only in `tx`. Every other call commits by
 *     itself.
 *   self-committing-calls-are-refused: A call that would commit by itself is refused inside one of Holdfast's
 *     transactions, and in a workflow's function outside a step.
 *   telemetry-reports-only-commits: Telemetry reports only what is known to have committed, and so nothing of `in(tx)`.
 */
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { currentTransaction } from '../db/transaction-context.ts'
import type { Executor } from '../db/connection.ts'
import { Producer } from '../db/producer.ts'
import { toExecutor } from '../db/sql-clients/executor.ts'
import type { StoredValues } from '../runtime/background/stored-values.ts'
import { cancelKey, type OnceResult, runOnce } from '../transaction/external-transaction.ts'
import { type Emitted, outboxOf, type OwnOutbox } from '../events/outbox/own-outbox.ts'
import { ApplicationOutbox, captureEvent } from '../events/outbox/application-outbox.ts'
import { OUTBOX_CHANNEL } from '../events/outbox/writer.ts'
import { createJobWriter, type WithJob } from './job-verbs.ts'
import { DUE_SOON } from '../queue/kind.ts'
import { isDueSoon, JOBS_CHANNEL, TransactionNeededError } from '../jobs/enqueue.ts'
import { jobValues } from '../jobs/values.ts'
import { createWorkflowWriter, type WithWorkflow } from './workflow-verbs.ts'
import { workflowValues } from '../workflows/values.ts'
import type { AnyPrincipal } from '../model/principal.ts'
import { assertKnownOptions } from '../model/options.ts'
import type { EmitPayload, Event, NamedOperation } from '../model/event.ts'
import type { EventOptions } from '../model/handler.ts'
import type { Job } from '../model/jobs/job.ts'
import type { JobClient, JobWriter } from '../model/jobs/job-client.ts'
import { type Application, defineWork, sharesTables, type Work } from '../runtime/work.ts'
import { WORKER } from '../model/worker-name.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import type { WorkflowClient, WorkflowWriter } from '../model/workflows/workflow-client.ts'
import { currentActor, currentContext, currentPrincipal } from '../telemetry/context.ts'
import type { LogSink } from '../telemetry/logger.ts'
import type { TelemetryEvent } from '../telemetry/events.ts'
import {
  type Backend,
  CLIENT_WORLD,
  type ClientContext,
  type Run,
  type Subject,
  type Transact,
} from './client-backend.ts'
import { type AwaitCommits, createOwnVerbs, openStores } from './client-stores.ts'
import { KeyCleanup } from '../routes/key-cleanup.ts'
import { createRespondOnce, type RespondOnce } from '../routes/respond-once.ts'
import { applicationTracer, findCallerTrace } from '../telemetry/process/joining-tracer.ts'
import type { TenantErasure } from '../model/jobs/work-filter.ts'
import type { ErasureAccess } from './erase-tenant.ts'
import { findSimulatedProcess } from './simulated-process.ts'
import { createWatchVerbs } from './watches.ts'
import { assertNoSurplus, refusingSurplus } from '../model/surplus-arguments.ts'
import { nodeTimers } from '../base/world/node.ts'

/** Emits events, for the subscriptions of workers or those of the client's `system`. */
export interface EventWriter {
  /**
   * Emits an event, such as `orders.placed`.
   *
   * @throws HF_EVENT_INVALID; HF_OUTBOX_FULL at the limit that the event declares; HF_EVENT_NO_SUBSCRIPTION if it belongs
   *   to no service and has no subscriber; HF_DECLARATION_INVALID if its service is sharded (effect none)
   */
  <E extends NamedOperation<Event>>(
    event: E,
    payload: NoInfer<EmitPayload<E>>,
    options?: EventOptions,
  ): Promise<Emitted>
}

/**
 * The client of an application. Each call commits by itself, and a burst of calls waits for connections. Inside a
 * job or a step, it acts for that work's tenant and principal. Inside one of Holdfast's transactions, it throws
 * HF_DB_OUTSIDE_TRANSACTION (effect none).
 */
export interface Holdfast {
  readonly jobs: JobClient
  readonly workflows: WorkflowClient
  readonly emit: EventWriter
  /** Like `in(tx).eraseTenant`, in one transaction for each service. */
  readonly eraseTenant: HoldfastTransaction['eraseTenant']
  /**
   * Returns the client for a transaction that the application has opened. Its work is stored in the database of that
   * transaction, and exists only if it commits. After that transaction, its calls throw HF_DB_OUTSIDE_TRANSACTION.
   *
   * @param transaction - That of Prisma, TypeORM, Knex, Sequelize, Drizzle, Kysely, postgres.js or PGlite, or a client of
   *   `pg` after BEGIN.
   * @param options - `principal` is the user for whom jobs and runs act. It is parsed with their contract's schema.
   * @throws HF_DB_OUTSIDE_TRANSACTION for a pool or a library's root object, and HF_CONFIG_INVALID for an unknown
   *   value (effect none)
   * @example
   * const holdfast = connect()
   * await holdfast.in(tx).jobs.enqueue(remind, order, { delay: '1d' })
   */
  in(
    transaction: object,
    options?: { readonly principal?: AnyPrincipal | undefined },
  ): HoldfastTransaction
  /**
   * Answers a request once per `Idempotency-Key`, route and caller, while the key is retained, which is 366 days. The
   * first argument is a standard `Request`, Express's `res`, Fastify's `reply`, Hono's `c` or NestJS's `@Res()`. Return
   * the call's result. An unread body of a `Request` can have 1 MiB, and a larger one gets 413.
   *
   * The handler runs in a transaction of `db`, and its response commits with its writes. A duplicate gets that response
   * with `Idempotency-Replayed: true`, or 409 after waiting 5 seconds for it. Another method, path, query or body gets
   * 422, and a body that was not parsed gets 400. An error or a status of 400 or more rolls the writes back. Of those,
   * only a returned 4xx is stored, except for 401, 403, 408, 425 and 429. After a deadlock or a serialization failure,
   * the handler runs again.
   *
   * @throws the errors of the handler; HF_DB_*, such as HF_DB_TIMEOUT after 30 seconds; HF_CONFIG_INVALID without a
   *   `caller` or for a wrong `db`; HF_HANDLER_FAILED for a response without a `status`, or a thrown redirect (effect none).
   *   After HF_DB_COMMIT_UNKNOWN, the outcome is unknown until the client retries.
   * @example
   * const holdfast = connect()
   * expressApp.post('/orders', (req, res) =>
   *   holdfast.respondOnce(res, { db: pool, caller: res.locals['userId'] }, async ({ tx }) => {
   *     await tx.query('insert into orders (item) values ($1)', [req.body.item])
   *     return { status: 201 }
   *   }))
   */
  readonly respondOnce: RespondOnce
}

/** The client for one transaction of the application. It never begins, commits or rolls back. */
export interface HoldfastTransaction {
  readonly jobs: JobWriter
  readonly workflows: WorkflowWriter
  /** Emit last, because the lock on an event's ordering key is held until the commit. */
  readonly emit: EventWriter
  /**
   * Runs `work` once per key, which is retained for one year. A concurrent call with the same key waits until this
   * transaction ends, and then returns the stored result, which must be JSON. If `work` throws, roll back.
   *
   * Each tenant has its own keys. The tenant is that of the `principal`, or else of the current job, run or event.
   *
   * @throws HF_IDEMPOTENCY_KEY_CANCELLED; HF_CONFIG_INVALID for an empty key or on a shard; HF_HANDLER_FAILED if a
   *   replay could not return the same value, such as a `Date` (effect none)
   */
  readonly runOnce: <T>(
    key: string | number | bigint,
    work: () => Promise<T>,
  ) => Promise<OnceResult<T>>
  /** Makes the tenant's later `runOnce` with the key throw. Returns false and changes nothing if its work has completed. */
  readonly cancelKey: (key: string | number | bigint) => Promise<boolean>
  /**
   * Ends the tenant's jobs and runs in every state, without `onFailed` or compensations, and erases them with its
   * schedules, undelivered events and stored responses. A running attempt can store nothing afterward. A subscription's
   * handler that has begun is awaited. Commit soon, because the delivery of other events can wait for this transaction.
   *
   * @throws HF_USAGE in the tenant's own job or run, for a principal of another tenant, in a sharded service, above
   *   `read committed`, or if the tenant keeps getting new work. Roll back then.
   * @example
   * const holdfast = connect()
   * await holdfast.in(tx).eraseTenant('acme')
   */
  readonly eraseTenant: (tenant: string) => Promise<TenantErasure>
}

const unplaced = (executor: Executor): Executor => executor

/** Builds a client. */
export function createHoldfast(backend: Backend): Holdfast {
  const { application, transact, autocommit = transact, place = unplaced, keyring } = backend
  const outboxes = new Outboxes(backend)
  const cleanup = new KeyCleanup()
  const committing =
    (run: Transact): Run =>
    async (subject, work) => {
      assertMayCommit()
      const loading = keyring?.load(nodeTimers)
      if (loading !== undefined) await loading
      let events: TelemetryEvent[] = []
      const result = await run(subject, (executor) => {
        events = []
        return work(executor, (event) => events.push(event))
      })
      for (const event of events) backend.onTelemetry?.(subject, event)
      return result
    }
  const awaitOwn: AwaitCommits = (subject) => backend.awaitCommits?.(subject)
  const single = jobsWith(backend, committing(autocommit), awaitOwn, undefined, true)
  const own = createOwnVerbs(backend, committing(transact))
  const jobs = jobsWith(backend, committing(transact), awaitOwn)
  const workflows = workflowsWith(backend, committing(transact), awaitOwn)
  const watch = createWatchVerbs(backend, { jobs, workflows })
  return {
    jobs: refusingSurplus<JobClient>('jobs', {
      ...jobs,
      ...own.jobs,
      watch: watch.jobs,
      enqueue: single.enqueue.bind(single),
      async enqueueMany(job, entries) {
        return single.enqueueMany(job, entries).catch((error: unknown) => {
          if (error instanceof TransactionNeededError) return jobs.enqueueMany(job, entries)
          throw error
        })
      },
    }),
    workflows: refusingSurplus('workflows', {
      ...workflows,
      ...own.workflows,
      watch: watch.workflows,
    }),
    emit: outboxes.emitWith(committing(transact)),
    eraseTenant: (tenant) => eraseTenant({ application, run: committing(transact) }, tenant),
    respondOnce: createRespondOnce(
      backend.withDatabase ?? ((work) => work(undefined)),
      place,
      keyring,
    ),
    in(transaction, options = {}) {
      assertKnownOptions('holdfast.in', options, [], ['principal'])
      return joinTransaction(
        { backend, outboxes, cleanup },
        place(toExecutor(transaction)),
        options,
      )
    },
  }
}

/** What the transactions of one client share. */
interface ClientParts {
  readonly backend: Backend
  readonly outboxes: Outboxes
  readonly cleanup: KeyCleanup
}

function joinTransaction(
  { backend, outboxes, cleanup }: ClientParts,
  executor: Executor,
  options: { readonly principal?: AnyPrincipal | undefined },
): HoldfastTransaction {
  const { application, prepare, keyring } = backend
  const run: Run = async (subject, work) => {
    const loading = keyring?.load(nodeTimers)
    if (loading !== undefined) await loading
    const preparing = prepare?.(subject, executor)
    return work(preparing === undefined ? executor : await preparing, (event) =>
      findSimulatedProcess()?.onWritten(event),
    )
  }
  const awaitCommits: AwaitCommits = (subject) => backend.awaitCommits?.(subject, executor)
  const inInbox = <T>(work: (tx: Executor, tenant: unknown) => Promise<T>): Promise<T> => {
    const actor: { readonly tenant?: unknown } | undefined = options.principal ?? currentActor()
    return run({ service: undefined }, (tx) => work(tx, actor?.tenant))
  }
  return {
    jobs: jobsWith(backend, run, awaitCommits, options.principal),
    workflows: workflowsWith(backend, run, awaitCommits, options.principal),
    emit: outboxes.emitWith(run, options.principal),
    runOnce: (key, work) =>
      inInbox(async (tx, tenant) => {
        const result = await runOnce(tx, key, work, tenant, keyring)
        await cleanup.afterRunOnce(tx)
        return result
      }),
    cancelKey: (key) => inInbox((tx, tenant) => cancelKey(tx, key, tenant, keyring)),
    eraseTenant: (tenant) => eraseTenant({ application, run, transaction: options }, tenant),
  }
}

async function eraseTenant(access: ErasureAccess, tenant: string): Promise<TenantErasure> {
  return (await import('./erase-tenant.ts')).eraseTenantWith(access, tenant)
}

/** Returns the service whose database has a subject's work. @throws HF_JOB_INVALID, HF_WORKFLOW_INVALID */
export function serviceOfSubject(
  { name, works }: { readonly name: string; readonly works: readonly Pick<Work, 'name' | 'db'>[] },
  { service, job }: Subject,
): string {
  const found = works.find((each) =>
    service === undefined ? sharesTables(each) : each.name === service,
  )
  if (found !== undefined) return found.name
  const [values, list] = job?.workflow ? [workflowValues, 'workflows'] : [jobValues, 'jobs']
  throw values.invalidValue(
    `'${job?.workflow ?? job?.name}' is not in the \`${list}\` of '${name}'`,
  )
}

function jobsWith(
  context: ClientContext,
  run: Run,
  awaitCommits: AwaitCommits,
  given?: AnyPrincipal,
  isAutocommit = false,
): JobWriter {
  const { application, keyring } = context
  const withJob: WithJob = async (reference, work) => {
    // Only `job` creates references.
    const job = reference as Job
    const { subject, principal, trace, traceId } = await open(application, job, given, jobValues)
    const service = subject.service ?? WORKER
    return run(subject, (tx, report) => {
      const executor = producerOf(tx, job)
      return work({
        job,
        executor,
        keyring,
        isAutocommit,
        world: CLIENT_WORLD,
        principal,
        trace,
        onChange(change, ids) {
          for (const id of ids) report({ type: 'job', service, job: job.name, id, change, traceId })
          return executor.ensureNotified()
        },
        onDueSoon: () => executor.notify(job.name + DUE_SOON),
      })
    })
  }
  return createJobWriter(withJob, ...openStores(context, run, jobValues, awaitCommits, given))
}

function workflowsWith(
  context: ClientContext,
  run: Run,
  awaitCommits: AwaitCommits,
  given?: AnyPrincipal,
): WorkflowWriter {
  const { application, keyring } = context
  const withWorkflow: WithWorkflow = async (reference, work) => {
    // Only `workflow` creates references.
    const workflow = reference as Workflow
    const job = workflow.job ?? workflow
    const { subject, principal, trace, traceId } = await open(
      application,
      job,
      given,
      workflowValues,
    )
    const about = { service: subject.service ?? WORKER, workflow: workflow.name, step: undefined }
    return run(subject, (tx, report) => {
      const executor = producerOf(tx, job)
      return work({
        workflow,
        executor,
        keyring,
        principal,
        trace,
        onChange(change, ids, detail) {
          if (change !== undefined)
            for (const id of ids)
              report({ type: 'workflow', ...about, id, change, detail, traceId })
          return executor.ensureNotified()
        },
        async onDelayed({ inMs, atMs }) {
          if (isDueSoon(inMs, atMs, CLIENT_WORLD.clock)) await executor.notify(job.name + DUE_SOON)
        },
      })
    })
  }
  return createWorkflowWriter(
    withWorkflow,
    ...openStores(context, run, workflowValues, awaitCommits, given),
  )
}

function producerOf(executor: Executor, { service, name }: Job): Producer {
  return new Producer(executor, { service, job: name }, JOBS_CHANNEL)
}

/** Checks a declaration, and finds out for whom the call acts. */
async function open(
  application: Application | undefined,
  job: Job,
  given: AnyPrincipal | undefined,
  values: StoredValues,
) {
  if (job.input === undefined)
    throw values.invalidValue(`pass the declaration of '${job.name}', which has its input's schema`)
  if (job.shardBy !== undefined)
    throw values.invalidValue(
      `'${job.workflow ?? job.name}' has a shard key, so only a handler on its shard can use it`,
    )
  const owner = application?.works.find(({ jobs }) => jobs.some(({ name }) => name === job.name))
  // The current principal may have been parsed by another service's schema.
  const unparsed = given ?? (job.principal && currentPrincipal())
  const trace = findCallerTrace()
  return {
    subject: { service: job.service ?? owner?.name, job },
    principal: unparsed ? await values.checkPrincipal(job, unparsed) : currentActor(),
    trace,
    traceId: trace?.traceId,
  }
}

/** See `self-committing-calls-are-refused`. */
function assertMayCommit(): void {
  const { workflowScope, background } = currentContext() ?? {}
  if (workflowScope !== undefined && background === undefined)
    throw workflowValues.invalidValue(
      'the client was used outside a step, where each replay would repeat the call. Use `w.child` or `w.step`',
    )
  if (currentTransaction() === undefined) return
  throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: 'the client was used inside a Holdfast transaction, and would commit apart from it',
    fix: "Use the `jobs`, `workflows` or `emit` of the transaction's context, or `holdfast.in(tx)`.",
  })
}

/** The outboxes of an application. They are kept, because each tracks the size of its backlog. */
class Outboxes {
  readonly #works: readonly Work[]
  readonly #byName = new Map<string, OwnOutbox>()
  /** For the events that belong to no worker, in the tables that the workers share. */
  readonly #shared: { readonly work: Work; readonly outbox: ApplicationOutbox } | undefined

  readonly #keyring: Backend['keyring']

  constructor({ application, subscriptions, keyring }: Backend) {
    this.#keyring = keyring
    this.#works = application?.works ?? []
    // A client runs no handler, so it needs neither their `db` nor the dependency that provides it.
    const routes = subscriptions?.map((each) => Object.assign({}, each, { db: undefined }))
    const work = application
      ? application.works.find(sharesTables)
      : defineWork({ subscriptions: routes })
    if (work === undefined) return
    // Holdfast cannot know whether the caller commits, and the insert notifies the relays.
    const silent = { onTelemetry: () => {}, wake: () => {} }
    const tracer = applicationTracer(work.name)
    this.#shared = {
      work,
      outbox: new ApplicationOutbox({ work, world: CLIENT_WORLD, tracer, keyring, ...silent }),
    }
  }

  emitWith(run: Run, principal?: AnyPrincipal): EventWriter {
    const emitShared = async (
      event: NamedOperation<Event>,
      payload: unknown,
      options: EventOptions | undefined,
      shared: { readonly work: Work; readonly outbox: ApplicationOutbox },
    ): Promise<Emitted> => {
      const captured = captureEvent(event, payload, options, principal)
      shared.work.assertMayEmit?.(event)
      const wanted = { service: undefined }
      const [write] = await run(wanted, (tx) =>
        shared.outbox.write(new Producer(tx, wanted, OUTBOX_CHANNEL), [captured]),
      )
      assert(write !== undefined, 'the events of one contract are written together')
      write.afterCommit()
      return { dropped: write.dropped }
    }
    return async (...args) => {
      assertNoSurplus('emit', args.length, 3)
      const [event, payload, options] = args
      const owner = this.#works.find(
        ({ name, events }) =>
          name === event?.contract && event.name in events['~contract'].operations,
      )
      if (owner === undefined && this.#shared !== undefined)
        return emitShared(event, payload, options, this.#shared)
      const outbox = this.#outboxOf(owner, event)
      return run({ service: event.contract }, (executor) =>
        outbox(executor, event.name, payload, options),
      )
    }
  }

  #outboxOf(owner: Work | undefined, { contract, name }: NamedOperation<Event>): OwnOutbox {
    if (owner === undefined)
      throw new HoldfastError('HF_DECLARATION_INVALID', {
        detail: `the client's system has no event '${contract}.${name}', so it cannot deliver it`,
        fix: 'Pass the system that declares the event and its subscribers to `connectSystem`.',
      })
    if (owner.db.sharding !== undefined)
      throw new HoldfastError('HF_DECLARATION_INVALID', {
        detail: `'${owner.name}' is sharded, so only its handlers can emit its events`,
        fix: 'Move the transaction into a command, which Holdfast routes and fences.',
      })
    const logs: LogSink = { level: 'warn', write: ({ message }) => process.emitWarning(message) }
    const outbox =
      this.#byName.get(owner.name) ??
      outboxOf(owner, {
        tracer: applicationTracer(owner.name),
        logs,
        world: CLIENT_WORLD,
        keyring: this.#keyring,
      })
    this.#byName.set(owner.name, outbox)
    return outbox
  }
}
