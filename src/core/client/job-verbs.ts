/**
 * Implements the `jobs` object.
 */
import { assert } from '../base/errors/assert.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import { assertNotErased } from '../db/erasure-fence.ts'
import { quotaScopeOf, rateScopeOf } from '../queue/limits.ts'
import { setRateStatement } from '../queue/rates.ts'
import { assertKnownOptions } from '../model/options.ts'
import type {
  ChangeReport,
  ListOptions,
  TenantOption,
  WorkPage,
} from '../model/jobs/work-filter.ts'
import type {
  CancelOptions,
  JobFilter,
  JobReader,
  JobReference,
  JobSnapshot,
  JobWaiter,
  JobWriter,
} from '../model/jobs/job-client.ts'
import type { Job } from '../model/jobs/job.ts'
import { type KeyRate, resolveKeyRate } from '../model/work-queue.ts'
import { changeJobs, type JobAction, REFUSALS } from '../operate/jobs/changes.ts'
import { enqueueJobs, type JobAccess, type JobEntry } from '../jobs/enqueue.ts'
import {
  type Call,
  checkPage,
  findDeclared,
  listDeclarations,
  splitAllowed,
  toChangeSelection,
  toSelection,
} from '../operate/search/filter.ts'
import { assertTenantNotMissing } from '../operate/search/missing-tenant.ts'
import { assertOwnWork } from '../operate/search/own-work.ts'
import { listSchedules } from '../operate/schedules/list.ts'
import { scheduleJob, unscheduleJob } from '../jobs/schedules.ts'
import { countRows, findPage } from '../operate/search/search.ts'
import {
  JOBS,
  SNAPSHOT_COLUMNS,
  type SnapshotRow,
  toSnapshot,
} from '../operate/search/job-snapshots.ts'
import type { WithStore } from '../jobs/store.ts'
import { jobValues } from '../jobs/values.ts'
import { type WaitContext, waitFor } from '../operate/search/waits.ts'
import { refusingSurplus } from '../model/surplus-arguments.ts'

/** Checks that the caller may use a job, and runs one operation on it. */
export type WithJob = <T>(job: JobReference, work: (access: JobAccess) => Promise<T>) => Promise<T>

async function withCall<T>(
  withStore: WithStore,
  given: unknown,
  work: (call: Call) => Promise<T>,
): Promise<T> {
  const jobs = listDeclarations<Job>(given, jobValues)
  return withStore(jobs, (store) => work({ kind: JOBS, values: jobValues, store, jobs }))
}

/** Creates the members of `jobs` that read. */
export function createJobReader(withStore: WithStore): JobReader {
  return {
    get: (jobs, id, options = {}) => withCall(withStore, jobs, (call) => getJob(call, id, options)),
    list: (jobs, options = {}) => withCall(withStore, jobs, (call) => listJobs(call, options)),
    count: (jobs, { after, ...filter } = {}) =>
      withCall(withStore, jobs, (call) =>
        countRows(call.store.executor, toSelection(call, filter), after),
      ),
    schedules: (jobs, options = {}) =>
      withCall(withStore, jobs, (call) => listSchedules(call, options)),
  }
}

/** Creates `jobs.wait`. `contextOf` receives the job that is awaited, or none for `'*'`. */
export function createJobWait(
  withStore: WithStore,
  contextOf: (jobs: readonly Job[]) => WaitContext,
): JobWaiter['wait'] {
  const reader = createJobReader(withStore)
  return async (jobs, id, { timeout, ...options } = {}) =>
    waitFor(contextOf(listDeclarations(jobs, jobValues)), {
      timeout,
      // The tenant, once it is known, saves the search through all others.
      read: (last) => reader.get(jobs, id, last?.tenant ? { tenant: last.tenant } : options),
      keyOf: (found) => [found.name, found.tenant ?? '', found.id],
      isOver: ({ endedAt }) => endedAt !== undefined,
    })
}

/** Creates a `jobs` object, whose members that read use `toRead`. */
export function createJobWriter(
  withJob: WithJob,
  withStore: WithStore,
  toRead: WithStore = withStore,
): JobWriter {
  const change =
    (action: JobAction) =>
    (jobs: unknown, target: string | JobFilter, options: TenantOption = {}) =>
      withCall(withStore, jobs, (call) => changeSelected(call, action, target, options))
  const cancel = (
    jobs: unknown,
    target: string | JobFilter,
    { force, ...options }: TenantOption & CancelOptions = {},
  ) =>
    withCall(withStore, jobs, async (call) => {
      const singleAttempts = [...call.jobs, ...call.store.declared].flatMap(({ name, retry }) =>
        retry.maxAttempts === 1 ? name : [],
      )
      const report = await changeSelected(call, 'withdraw', target, options, {
        singleAttempts,
        isForced: force === true,
      })
      return typeof target === 'string' ? describeCancellation(report) : report
    })
  const writer: JobWriter = {
    ...createJobReader(toRead),
    // The type of `target` decides that of the result, as the overloads say.
    cancel: cancel as JobWriter['cancel'],
    retry: (jobs: unknown, target: string | JobFilter, options = {}) =>
      withCall(withStore, jobs, (call) => {
        const [allowed, rest] = splitAllowed(call, options)
        return changeSelected(call, 'retry', target, rest, allowed)
      }),
    runNow: change('runNow'),
    dismiss: change('dismiss'),
    erase: (jobs: unknown, target: string | JobFilter, options: TenantOption = {}) =>
      withCall(withStore, jobs, (call) => erase(call, target, options)),
    delete: change('delete'),
    schedule: (job, id, options) => withJob(job, (access) => scheduleJob(access, id, options)),
    unschedule: (job, id, options) => withJob(job, (access) => unscheduleJob(access, id, options)),
    setRate: (job, key, rate) => withJob(job, (access) => setRate(access, key, rate)),
    enqueueMany: (job, entries) => withJob(job, (access) => enqueueJobs(access, entries)),
    enqueue: (job: JobReference, input?: unknown, options?: Partial<JobEntry>) =>
      withJob(job, async (access) => {
        if (options?.input !== undefined)
          throw jobValues.invalidValue(
            '`enqueue` takes the input as its second argument, not as an option',
          )
        const [enqueued] = await enqueueJobs(access, [{ ...options, input }])
        assert(enqueued !== undefined, 'each entry has a result')
        return enqueued
      }),
  }
  return refusingSurplus('jobs', writer)
}

async function changeSelected(
  call: Call,
  action: JobAction,
  target: string | JobFilter,
  options: TenantOption,
  conditions?: Parameters<typeof changeJobs>[3],
): Promise<ChangeReport> {
  const selection = toChangeSelection(call, target, options)
  await assertOwnWork(call.store, selection)
  const report = await changeJobs(call.store, action, selection, conditions)
  if (report.changed + report.skipped === 0)
    await assertTenantNotMissing(call, selection, typeof target === 'string' ? options : target)
  return report
}

async function erase(
  call: Call,
  target: string | JobFilter,
  options: TenantOption,
): Promise<ChangeReport> {
  const isById = typeof target === 'string'
  const selection = toChangeSelection(call, target, options)
  await assertOwnWork(call.store, selection)
  const { eraseJobs } = await import('../operate/erasure/erase-jobs.ts')
  const report = await eraseJobs(call.store, selection, isById ? target : undefined)
  if (report.changed + report.skipped === 0)
    await assertTenantNotMissing(call, selection, isById ? options : target)
  return report
}

async function getJob<Result, Input>(
  call: Call,
  id: string,
  options: TenantOption,
): Promise<JobSnapshot<Result, Input> | undefined> {
  assertKnownOptions('the options', options, ['tenant'])
  if (typeof id !== 'string') return undefined
  const filter = { ...options, id }
  const [found] = (await listJobs<Result, Input>(call, filter)).items
  if (found === undefined) await assertTenantNotMissing(call, toSelection(call, filter), options)
  return found
}

async function listJobs<Result, Input>(
  call: Call,
  { after, limit, offset, ...filter }: JobFilter & ListOptions,
): Promise<WorkPage<JobSnapshot<Result, Input>>> {
  const page = await findPage<SnapshotRow>(call.store.executor, toSelection(call, filter), {
    ...checkPage(jobValues, { after, limit, offset }),
    columns: () => SNAPSHOT_COLUMNS,
    hasPayloads: true,
  })
  const items = page.items.map((row) =>
    toSnapshot<Result, Input>(findDeclared(call, row.name), row, call.store.keyring),
  )
  return { ...page, items: await Promise.all(items) }
}

async function setRate(access: JobAccess, key: string, rate: KeyRate | null): Promise<void> {
  const { job, executor, principal } = access
  const where = `setRate of '${job.name}'`
  if (job.key === undefined || job.rate?.maxPerKey === undefined)
    throw jobValues.invalidValue(
      `${where} needs the job's \`key\`, and \`rate.maxPerKey\` as the default`,
    )
  const tenant = principal?.tenant ?? ''
  const scope = rateScopeOf(job.name, quotaScopeOf(job.rate), {
    account: tenant,
    tenant,
    key: jobValues.checkKey(key, 'key'),
  })
  access.placeKey?.(key)
  await assertNotErased(executor)
  try {
    const { text, params } = setRateStatement(
      'job',
      scope,
      rate === null ? null : resolveKeyRate(where, rate),
      job.rate.perMs,
    )
    await executor.query(text, params)
  } catch (error) {
    throw isHoldfastError(error, 'HF_DECLARATION_INVALID')
      ? jobValues.invalidValue(error.detail, { cause: error, fix: error.fix })
      : error
  }
  await access.onChange('enqueued', [])
}

function describeCancellation({
  changed,
  reasons: [skipped],
}: ChangeReport): 'canceled' | 'too-late' | 'not-found' {
  if (changed > 0 || skipped?.reason === REFUSALS.canceled) return 'canceled'
  const isTooLate = skipped?.reason === REFUSALS.ended || skipped?.reason === REFUSALS.unknown
  return isTooLate ? 'too-late' : 'not-found'
}
