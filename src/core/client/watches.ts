/**
 * Implements `jobs.watch` and `workflows.watch` for a client.
 */

import { AsyncResource } from 'node:async_hooks'
import { Wakeup } from '../base/async/wakeup.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { sleep } from '../base/world/wait.ts'
import type { Abort } from '../base/world/network.ts'
import type { Timers, World } from '../base/world/world.ts'
import { UNASSIGNED_BUCKET } from '../db/tables/buckets.ts'
import { outsideTransaction } from '../db/transaction-context.ts'
import { toSnapshot } from '../operate/search/job-snapshots.ts'
import type { Job } from '../model/jobs/job.ts'
import {
  END_POSITION,
  isNotFound,
  START_POSITION,
  type WatchEvent,
  type WatchOptions,
} from '../model/watch.ts'
import type { Schema } from '../model/schema.ts'
import { classifyError } from '../queue/classify-error.ts'
import { JOB_LOOKUP, type JobState, readJobChanges, type WatchedRow } from '../watch/job-changes.ts'
import { readOnceStarted } from '../watch/late-start.ts'
import { readRunChanges, RUN_LOOKUP, type RunPage, toPosition } from '../watch/run-changes.ts'
import { type FoundRow, type Lookup, type WatchedDatabase, Watcher } from '../watch/watcher.ts'
import type { RowKey } from '../operate/search/waits.ts'
import { toKey } from './workflow-verbs.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { producerOf, subjectOf } from './client-stores.ts'
import type { Backend, Subject } from './client-backend.ts'
import type { JobClient, JobReader } from '../model/jobs/job-client.ts'
import type { WorkflowClient, WorkflowReader } from '../model/workflows/workflow-client.ts'
import { StoredValues } from '../runtime/background/stored-values.ts'
import { jobValues } from '../jobs/values.ts'
import { workflowValues } from '../workflows/values.ts'
import { nodeClock, nodeTimers } from '../base/world/node.ts'
import { queryByIndexIn } from '../db/planner-settings.ts'

/** How long a poll waits after the database was unavailable. */
const RETRY_MS = 1_000

/** Creates the member `watch` of `jobs` and of `workflows`. Their `get` finds the work, and checks the arguments. */
export function createWatchVerbs(
  backend: Backend,
  readers: { readonly jobs: JobReader; readonly workflows: WorkflowReader },
): { readonly jobs: JobClient['watch']; readonly workflows: WorkflowClient['watch'] } {
  const known = new Map<string, Watches>()
  // The polls must not keep the async context of the request that happens to watch first.
  const create = AsyncResource.bind((subject: Subject) => new Watches(backend, subject))
  const watchesOf = (job: Job, values: StoredValues): Watches => {
    const subject = subjectOf(backend.application, [job], values)
    const key = `${subject.service} ${job.workflow === undefined}`
    return known.getOrInsertComputed(key, () => create(subject))
  }
  const { timers } = backend.waits?.world ?? { timers: nodeTimers }
  const watchJob = (job: Job, id: string, { after, signal, ...tenant }: WatchOptions = {}) =>
    toWatch(
      () => readers.jobs.get(job, id, tenant).then(identify),
      { after, signal, timers },
      (found, ended) =>
        watchesOf(job, jobValues).readJob(job, [job.name, found.tenant ?? '', found.id], ended),
    )
  const watchRun = (flow: Workflow, id: string, { after, signal, ...tenant }: WatchOptions = {}) =>
    toWatch(
      () => readers.workflows.get(flow, id, tenant).then(identify),
      { after, signal, timers },
      (found, ended) => {
        const key = toKey(flow.job.name, found.tenant ?? '', id)
        return watchesOf(flow.job, workflowValues).readRun(
          { output: flow.output, after },
          key,
          ended,
        )
      },
    )
  // Only `job` and `workflow` create references, and the declaration determines the types of the events.
  return { jobs: watchJob as JobClient['watch'], workflows: watchRun as WorkflowClient['watch'] }
}

interface Identity {
  readonly id: string
  readonly tenant?: string | undefined
}

/** A watch can last long, so it must not keep the input and the result of a snapshot. */
function identify(snapshot: Identity | undefined): Identity | undefined {
  return snapshot && { id: snapshot.id, tenant: snapshot.tenant }
}

/** The watches on one database. They poll only while one of them waits. */
class Watches {
  readonly #jobs: Watcher<JobState>
  readonly #runs: Watcher<RunPage>
  readonly #keyring: Backend['keyring']

  constructor(backend: Backend, subject: Subject) {
    const { transact, readByIndex, awaitCommits, feedOf, isDraining, waits } = backend
    this.#keyring = backend.keyring
    const world = waits?.world ?? { clock: nodeClock, timers: nodeTimers }
    const query: WatchedDatabase['query'] = async (statement) => {
      if (isDraining?.(subject) === true)
        throw new HoldfastError('HF_DRAINING', {
          detail: 'the worker of this client is shutting down',
          fix: 'Continue the watch in another process, with the last `position` as `after`.',
        })
      const { text, params } = statement
      const { rows } = await (readByIndex?.(subject, (executor) =>
        producerOf(executor, subject).query<FoundRow>(text, params),
      ) ?? transact(subject, (tx) => queryByIndexIn<FoundRow>(producerOf(tx, subject), statement)))
      if (rows.length > 0) await awaitCommits?.(subject)
      return rows
    }
    const database = { clock: world.clock, query, findFeed: () => feedOf?.(subject) }
    this.#jobs = createWatcher(JOB_LOOKUP, world, database)
    this.#runs = createWatcher(RUN_LOOKUP, world, database)
  }

  async *readJob(job: Job, key: RowKey, ended: Abort): AsyncGenerator<WatchEvent> {
    const row = { ...toRow(key), needsInput: false }
    let sent = ''
    for await (const each of readJobChanges(this.#jobs, row, { ended, account: row.tenant })) {
      const snapshot = await toSnapshot(job, each, this.#keyring)
      const { status, progress, endedAt } = snapshot
      const state = JSON.stringify([status, progress])
      if (state !== sent) yield { type: 'progress', status, progress, position: START_POSITION }
      sent = state
      if (endedAt === undefined) continue
      yield { type: 'end', status, result: snapshot.result, position: END_POSITION }
      return
    }
    yield NOT_FOUND
  }

  async *readRun(
    run: { readonly output: Schema | undefined; readonly after: WatchOptions['after'] },
    key: RowKey,
    ended: Abort,
  ): AsyncGenerator<WatchEvent> {
    const row = {
      ...toRow(key),
      keyring: this.#keyring,
      output: run.output,
      started: '',
      after: toPosition(run.after),
    }
    for await (const { events } of readRunChanges(this.#runs, row, { ended, account: row.tenant }))
      yield* events
  }
}

const NOT_FOUND: WatchEvent = {
  type: 'end',
  status: 'not-found',
  result: undefined,
  position: END_POSITION,
}

/**
 * Returns the events of the work that `find` resolves to. Leaving the iteration ends its wait at once, whereas the
 * `return` of a generator would wait for the next event.
 */
function toWatch<Found>(
  find: () => Promise<Found | undefined>,
  { after, signal, timers }: WatchOptions & { readonly timers: Timers },
  read: (found: Found, ended: Abort) => AsyncIterable<WatchEvent>,
): AsyncIterable<WatchEvent> {
  const found = find()
  // This only prevents an unhandled rejection. The iteration throws the error.
  found.catch(() => undefined)
  // The context of the caller has the tenant that the watch inherits.
  const findAgain = AsyncResource.bind(find)
  async function* generate(controller: AbortController): AsyncGenerator<WatchEvent> {
    const abort = (): void => controller.abort()
    signal?.addEventListener('abort', abort)
    const ended = controller.signal
    let lookups = 0
    async function* findAndRead(): AsyncGenerator<WatchEvent> {
      lookups += 1
      const work = await (lookups === 1 ? found : findAgain())
      yield* work === undefined ? [NOT_FOUND] : read(work, ended)
    }
    try {
      await found
      if (after === END_POSITION || signal?.aborted === true) return
      const watch = { after: toPosition(after), timers, ended, read: findAndRead }
      for await (const event of readOnceStarted({ ...watch, isMissing: isNotFound })) {
        if (ended.aborted) return
        yield event
      }
    } finally {
      signal?.removeEventListener('abort', abort)
    }
  }
  return {
    [Symbol.asyncIterator]() {
      const controller = new AbortController()
      const events = generate(controller)
      return {
        next: () => events.next(),
        return() {
          controller.abort()
          return events.return(undefined)
        },
      }
    },
  }
}

function toRow([name, tenant, id]: RowKey): WatchedRow {
  return { name, tenant, id, bucket: UNASSIGNED_BUCKET }
}

function createWatcher<Result>(
  lookup: Lookup,
  world: Pick<World, 'clock' | 'timers'>,
  database: WatchedDatabase,
): Watcher<Result> {
  const watcher = new Watcher<Result>(lookup)
  const wakeup = new Wakeup()
  let isPolling = false
  const poll = async (): Promise<void> => {
    isPolling = true
    while (!watcher.isIdle) {
      const delayMs = await step().catch(async (error: unknown) => {
        if (isOutage(error)) await sleep(world.timers, RETRY_MS)
        else watcher.fail(error)
        return 0
      })
      if (delayMs === 0) continue
      await sleep(world.timers, watcher.pauseMs)
      if (!watcher.isIdle) await wakeup.wait(world.timers, delayMs)
    }
    isPolling = false
  }
  const start = AsyncResource.bind(() => void outsideTransaction(poll))
  const step = watcher.createStep(database, () => (isPolling ? wakeup.signal() : start()))
  return watcher
}

function isOutage(error: unknown): boolean {
  return classifyError(error, 'write') === 'waiting' && !isHoldfastError(error, 'HF_DRAINING')
}
