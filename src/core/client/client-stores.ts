/**
 * Connects the members of a client that read and manage work to its databases (ADR 0122).
 */
import { nodeClock, nodeTimers } from '../base/world/node.ts'
import type { Executor } from '../db/connection.ts'
import { Producer } from '../db/producer.ts'
import type { StoredValues } from '../runtime/background/stored-values.ts'
import type { CallerStore, StoreTransaction, WithStore } from '../jobs/store.ts'
import { createJobWait } from './job-verbs.ts'
import { EndWatcher, type WaitContext } from '../operate/search/waits.ts'
import { jobValues } from '../jobs/values.ts'
import { JOBS_CHANNEL } from '../jobs/enqueue.ts'
import { listDeclarations } from '../operate/search/filter.ts'
import { overrideWork } from '../operate/overrides/work-overrides.ts'
import type { WorkKind } from '../operate/search/selection.ts'
import { JOBS } from '../operate/search/job-snapshots.ts'
import { readWorkOverview } from '../operate/overview/work-overview.ts'
import { RUNS } from '../operate/search/run-snapshots.ts'
import { createWorkflowWait, jobsOf } from './workflow-verbs.ts'
import { workflowValues } from '../workflows/values.ts'
import type { AnyPrincipal } from '../model/principal.ts'
import type { Job } from '../model/jobs/job.ts'
import type { JobClient } from '../model/jobs/job-client.ts'
import type { OverrideOptions, TenantOption, WorkOverride } from '../model/jobs/work-filter.ts'
import { WORKER } from '../model/worker-name.ts'
import type { WorkflowClient } from '../model/workflows/workflow-client.ts'
import { currentActor, currentContext, currentPrincipal } from '../telemetry/context.ts'
import {
  type Backend,
  CLIENT_WORLD,
  type ClientContext,
  type Run,
  type Subject,
} from './client-backend.ts'
import type { Application } from '../runtime/work.ts'

/** Runs after a read, so that it reports no job as completed before the job's writes are visible. */
export type AwaitCommits = (subject: Subject) => Promise<void> | undefined

/** Returns the subject of a call. `'*'` needs a system in which at most one service has jobs. */
export function subjectOf(
  application: Application | undefined,
  jobs: readonly Job[],
  values: StoredValues,
): Subject {
  const services = application?.works ?? []
  for (const { name, workflow = name, input, shardBy } of jobs) {
    if (input === undefined)
      throw values.invalidValue(`pass the declaration of '${name}', which has its input's schema`)
    if (shardBy !== undefined)
      throw values.invalidValue(
        `'${workflow}' has a shard key, so only a handler on its shard can use it`,
      )
  }
  const ownerOf = (job: Job): string | undefined =>
    job.service ?? services.find((each) => each.jobs.some(({ name }) => name === job.name))?.name
  const [first] = jobs
  const withJobs = services.filter((each) => each.jobs.length > 0)
  const owners = new Set(first === undefined ? withJobs.map(({ name }) => name) : jobs.map(ownerOf))
  if (owners.size > 1) owners.delete(undefined)
  if (owners.size > 1 || (first === undefined && withJobs[0]?.db.sharding !== undefined))
    throw values.invalidValue(
      'one call reaches only one database, which must not be sharded. Pass declarations that belong together',
    )
  const all = { name: '', ...(values === workflowValues && { workflow: '' }) }
  return { service: [...owners][0], job: first ?? all }
}

/** Returns the executor that finds the tables of a subject. */
export const producerOf = (executor: Executor, { service, job }: Subject): Producer =>
  new Producer(executor, { service, job: job?.name ?? '' }, JOBS_CHANNEL)

const executorOf = (run: Run, subject: Subject): Executor => ({
  query: (text, params) => run(subject, (tx) => producerOf(tx, subject).query(text, params)),
})

/**
 * Returns the stores for changes and for reads. A principal confines both to its tenant, whether it is `given` or that of
 * the current operation. Without one, the tenant of the current job, run or event is the default.
 */
export function openStores(
  { application, keyring }: ClientContext,
  run: Run,
  values: StoredValues,
  awaitCommits: AwaitCommits,
  given?: AnyPrincipal,
): readonly [toChange: WithStore, toRead: WithStore] {
  const open = async (jobs: readonly Job[]): Promise<readonly [Subject, CallerStore]> => {
    const subject = subjectOf(application, jobs, values)
    const service = subject.service ?? WORKER
    const traceId = currentContext()?.trace.traceId
    const declared = application?.works.find(({ name }) => name === service)?.jobs ?? []
    const parser = jobs[0] ?? declared.find((each) => each.principal !== undefined)
    const principal = given && parser ? await values.checkPrincipal(parser, given) : given
    const confining: { readonly tenant?: unknown } | undefined = principal ?? currentPrincipal()
    const transact: CallerStore['transact'] = (work) =>
      run(subject, (tx, report) => {
        const executor = producerOf(tx, subject)
        const onChange: StoreTransaction['onChange'] = (job, change, ids) => {
          for (const id of ids) report({ type: 'job', service, job, id, change, traceId })
          return executor.ensureNotified()
        }
        return work({ executor, onChange })
      })
    const tenant = confining && (typeof confining.tenant === 'string' ? confining.tenant : '')
    return [
      subject,
      {
        executor: executorOf(run, subject),
        transact,
        tenant: tenant ?? currentActor()?.tenant,
        isConfined: tenant !== undefined,
        declared,
        keyring,
      },
    ]
  }
  return [
    async (jobs, work) => work((await open(jobs))[1]),
    async (jobs, work) => {
      const [subject, store] = await open(jobs)
      const result = await run(subject, (tx) =>
        work({ ...store, executor: producerOf(tx, subject) }),
      )
      await awaitCommits(subject)
      return result
    },
  ]
}

/** Creates the members that a transaction does not have. */
export function createOwnVerbs(
  { application, awaitCommits, feedOf, onOverride, waits, keyring }: Backend,
  run: Run,
): {
  readonly jobs: Pick<JobClient, 'wait' | 'overview' | 'override'>
  readonly workflows: Pick<WorkflowClient, 'wait' | 'overview' | 'override'>
} {
  const watchers = new Map<string | undefined, EndWatcher>()
  const build = (
    kind: WorkKind,
    values: StoredValues,
    toJobs: (given: unknown) => readonly Job[],
  ) => {
    const [toChange, toRead] = openStores({ application, keyring }, run, values, (subject) =>
      awaitCommits?.(subject),
    )
    const contextOf = (jobs: readonly Job[]): WaitContext => {
      if (waits !== undefined) return waits
      const world = { clock: nodeClock, timers: nodeTimers }
      const subject = subjectOf(application, jobs, values)
      const watcher =
        watchers.get(subject.service) ??
        new EndWatcher(world, executorOf(run, subject), () => feedOf?.(subject))
      watchers.set(subject.service, watcher)
      return watcher
    }
    const onlyJobOf = (verb: string, reference: unknown): Job => {
      const [job, other] = toJobs(reference)
      if (job !== undefined && other === undefined) return job
      throw values.invalidValue(`\`${verb}\` takes exactly one declaration`)
    }
    const overview = async (reference: unknown, options: TenantOption = {}) => {
      const job = onlyJobOf('overview', reference)
      const { service } = subjectOf(application, [job], values)
      const call = { kind, values, service, jobs: [job] }
      return toRead([job], (store) => readWorkOverview({ ...call, store }, job, options))
    }
    const override = async (
      reference: unknown,
      given: WorkOverride | null,
      options: OverrideOptions = {},
    ): Promise<void> => {
      const job = onlyJobOf('override', reference)
      const subject = subjectOf(application, [job], values)
      const call = {
        values,
        service: subject.service,
        world: CLIENT_WORLD,
      }
      await toChange([job], (store) => overrideWork({ ...call, store }, job, given, options))
      await onOverride?.(subject)
    }
    return { toRead, contextOf, overview, override }
  }
  const jobs = build(JOBS, jobValues, (given) => listDeclarations(given, jobValues))
  const runs = build(RUNS, workflowValues, jobsOf)
  return {
    jobs: {
      wait: createJobWait(jobs.toRead, jobs.contextOf),
      overview: jobs.overview,
      override: jobs.override,
    },
    workflows: {
      wait: createWorkflowWait(runs.toRead, runs.contextOf),
      overview: runs.overview,
      override: runs.override,
    },
  }
}
