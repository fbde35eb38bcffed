/**
 * Implements `jobs.watch` and `workflows.watch` for a client.
 */

import { AsyncResource } from 'node:async_hooks'
import { Wakeup } from '../base/async/wakeup.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import { sleep } from '../base/world/wait.ts'
import type { Abort } from '../base/world/network.ts'
import type { World } from '../base/world/world.ts'
import { UNASSIGNED_BUCKET } from '../db/tables/buckets.ts'
import { outsideTransaction } from '../db/transaction-context.ts'
import { toSnapshot } from '../jobs/snapshots.ts'
import type { Job } from '../model/jobs/job.ts'
import { END_POSITION, START_POSITION, type WatchEvent, type WatchOptions } from '../model/watch.ts'
import type { Schema } from '../model/schema.ts'
import { classifyError } from '../queue/classify-error.ts'
import { JOB_LOOKUP, type JobState, readJobChanges, type WatchedRow } from '../watch/job-changes.ts'
import { readRunChanges, RUN_LOOKUP, type RunPage, toPosition } from '../watch/run-changes.ts'
import { type Lookup, STEP_MS_MIN, type WatchedDatabase, Watcher } from '../watch/watcher.ts'
import type { RowKey } from '../jobs/waits.ts'

/** How long a poll waits after the database was unavailable. */
const RETRY_MS = 1_000

/** The watches on one database. They poll only while one of them waits. */
export class Watches {
  readonly #jobs: Watcher<JobState>
  readonly #runs: Watcher<RunPage>

  /** Create it outside of any request, because the polls keep the async context of this call. */
  constructor(world: Pick<World, 'clock' | 'timers'>, query: WatchedDatabase['query']) {
    this.#jobs = createWatcher(JOB_LOOKUP, world, query)
    this.#runs = createWatcher(RUN_LOOKUP, world, query)
  }

  async *readJob(job: Job, key: RowKey, ended: Abort): AsyncGenerator<WatchEvent> {
    const row = { ...toRow(key), needsInput: false }
    let sent = ''
    for await (const each of readJobChanges(this.#jobs, row, { ended, account: row.tenant })) {
      const snapshot = await toSnapshot(job, each)
      const { status, progress, endedAt } = snapshot
      const state = JSON.stringify([status, progress])
      if (state !== sent) yield { type: 'progress', status, progress, position: START_POSITION }
      sent = state
      if (endedAt === undefined) continue
      return yield { type: 'end', status, result: snapshot.result, position: END_POSITION }
    }
    yield NOT_FOUND
  }

  async *readRun(
    run: { readonly output: Schema | undefined; readonly after: WatchOptions['after'] },
    key: RowKey,
    ended: Abort,
  ): AsyncGenerator<WatchEvent> {
    const row = { ...toRow(key), output: run.output, started: '', after: toPosition(run.after) }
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
 * Returns the events of the work that `found` resolves to. Leaving the iteration ends its wait at once, whereas the
 * `return` of a generator would wait for the next event.
 */
export function toWatch(
  found: Promise<RowKey | undefined>,
  { after, signal }: WatchOptions,
  read: (key: RowKey, ended: Abort) => AsyncIterable<WatchEvent>,
): AsyncIterable<WatchEvent> {
  // This only prevents an unhandled rejection. The iteration throws the error.
  found.catch(() => undefined)
  async function* generate(controller: AbortController): AsyncGenerator<WatchEvent> {
    const abort = (): void => controller.abort()
    signal?.addEventListener('abort', abort)
    try {
      const key = await found
      if (after === END_POSITION || signal?.aborted === true) return
      for await (const event of key === undefined ? [NOT_FOUND] : read(key, controller.signal)) {
        if (controller.signal.aborted) return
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
  query: WatchedDatabase['query'],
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
      await sleep(world.timers, STEP_MS_MIN)
      if (!watcher.isIdle) await wakeup.wait(world.timers, delayMs)
    }
    isPolling = false
  }
  const start = AsyncResource.bind(() => void outsideTransaction(poll))
  const step = watcher.createStep({ clock: world.clock, query }, () =>
    isPolling ? wakeup.signal() : start(),
  )
  return watcher
}

function isOutage(error: unknown): boolean {
  return classifyError(error, 'write') === 'waiting' && !isHoldfastError(error, 'HF_DRAINING')
}
