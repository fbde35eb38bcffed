/**
 * Lets the suites of the work queue run on jobs.
 */
import { connect, job } from 'holdfast'
import { contract, service, sql } from 'holdfast/services'
import { z } from 'zod'
import type { Executor } from '../../../src/core/db/connection.ts'
import { isOwnedSql } from '../../../src/core/db/bucket-fence.ts'
import { changeJobs } from '../../../src/core/operate/jobs/changes.ts'
import { JOBS } from '../../../src/core/operate/search/job-snapshots.ts'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import type { Driver, Work } from '../../conformance/work-queue/driver.ts'
import { holdfast } from '../../support/holdfast.ts'

const principal = z.object({ id: z.string(), tenant: z.string().optional() })
const media = contract('media', {}, { principal })
const database = sql({ migrations: new URL('./', import.meta.url) })
const Input = z.object({ label: z.string(), key: z.string() })

type Entry = z.infer<typeof Input>
type Mode = 'ignore' | 'replace' | 'ignore-until-finished'

/** Declares a job for the code that enqueues it. Limits are up to the declaration of the worker. */
export function referTo(name = 'main', hasKey = true, onDuplicate: Mode = 'ignore') {
  return job(media, database, {
    name,
    input: Input,
    onDuplicate,
    ...(hasKey && { key: ({ key }: Entry) => key, rate: { maxPerKey: 1, per: '1h' } }),
    run() {},
  })
}

function declareJob(name: string, work: Work, onDuplicate: Mode) {
  const { run, onFailed, unreadable, ...options } = work
  return job(media, database, {
    ...options,
    name,
    input: Input,
    checkpoint: z.string(),
    // The tests of the queue let days pass between attempts.
    keyRetention: '365d',
    onDuplicate,
    ...(unreadable !== undefined && {
      version: 2,
      upcast: { 1: (old: unknown) => (Input.parse(old).label === unreadable ? {} : old) },
    }),
    ...(onFailed && {
      onFailed: ({ tx, input, error }: { tx: Executor; input: Entry; error: string }) =>
        onFailed(tx, input.label, error),
    }),
    async run(context) {
      const { input, checkpoint, saveCheckpoint, complete, retryAfter } = context
      const useSignal = () => context.signal
      const ending = await run({ label: input.label, checkpoint, saveCheckpoint, useSignal })
      if (ending === 'done') return undefined
      // A job without a result ignores any value except one that looks like work.
      if (ending === 'unstorable') return (function* () {})()
      if (ending instanceof Error) throw ending
      if ('retryAfter' in ending) return retryAfter(ending.retryAfter)
      return complete(async ({ tx }) => void (await ending.commit(tx)))
    },
  })
}

/** Returns the driver for jobs with this `onDuplicate`. */
export function jobDriver(mode: Mode = 'ignore', environment?: Driver['environment']): Driver {
  const client = environment === undefined ? holdfast : connect({ environment })
  return {
    name: 'jobs',
    table: 'job',
    overrideTarget: 'media#main',
    hasJobFeatures: true,
    columnsSql: 'status, failures, error',
    declare: (work) =>
      service(media, database, {
        handlers: {},
        jobs: ['main', 'other'].map((name) => declareJob(name, work, mode)),
      }),
    environment,
    async enqueue(tx, items, user, name) {
      const enqueued = await client.in(tx, { principal: user && { ...user } }).jobs.enqueueMany(
        referTo(name, items[0]?.key !== undefined, mode),
        items.map(({ label, key = '', ...options }) => ({ input: { label, key }, ...options })),
      )
      return enqueued.map(({ id }) => id)
    },
    cancel: (tx, id, user) =>
      holdfast
        .in(tx, { principal: user && { ...user } })
        .jobs.cancel(referTo(), id, { force: true }),
    retry: (db, id) =>
      changeJobs(operatorStore(db), 'retry', {
        kind: JOBS,
        bucketSql: isOwnedSql(),
        names: ['main'],
        ids: id === undefined ? undefined : [id],
      }),
  }
}
