/**
 * BullMQ, pg-boss, Graphile Worker and Holdfast behind one interface. A driver translates nothing: it only passes each
 * of the queue's own options to the call that takes it.
 */
import { Queue as BullQueue, Worker as BullWorker } from 'bullmq'
import { Logger, makeWorkerUtils, run as runGraphile } from 'graphile-worker'
import { connect, job, type RunningWorker, startWorker } from 'holdfast'
import { Pool } from 'pg'
import { PgBoss } from 'pg-boss'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { RedisServer } from '../../support/redis-server.ts'
import type { QueueName } from './guide.ts'

/** The input of every job. */
export interface Data {
  readonly label: string
  readonly key: string
}

export type Options = Readonly<Record<string, unknown>>

export interface Setup {
  readonly name: string
  /** A driver uses those that belong to a queue or a worker. */
  readonly options: Options
  readonly handle: (data: Data, signal: AbortSignal | undefined) => Promise<void>
  /** Registers cleanup. */
  readonly defer: (cleanup: () => Promise<unknown>) => void
}

/** One queue with one type of job. */
export interface Queue {
  /** Enqueues a job with those of the options that belong to a job, and returns its ID. */
  add(data: Data, options: Options): Promise<string>
  /** Starts one more worker. With `isSerial`, Holdfast runs one job at a time, as the others do by default. */
  work(options?: { readonly isSerial: boolean }): Promise<void>
  /** Waits until no job is running or can start. */
  settle(): Promise<unknown>
  /** Makes delayed jobs and retries due. */
  skipDelays(): Promise<unknown>
  /** True if the job will not run again. */
  hasEnded(id: string): Promise<boolean>
  /** When a waiting job is due, in milliseconds from the Unix epoch. */
  dueMs(id: string): Promise<number>
  /** The next occurrence of each schedule, in milliseconds from the Unix epoch. */
  occurrencesMs(): Promise<number[]>
  /** The queue's own objects, under the names that the guide uses. */
  scope(id: string): Promise<object>
}

export type Servers = Awaited<ReturnType<typeof startServers>>

const SILENT = new Logger(() => () => {})

/** Starts Redis and one database, which all scenarios share. Each scenario has a queue name of its own. */
export async function startServers() {
  const [url, redis] = await Promise.all([freshPostgresUrl('workflows'), RedisServer.start()])
  const pool = new Pool({ connectionString: url, max: 20 })
  pool.on('error', () => {}).on('connect', (client) => client.on('error', () => {}))
  const boss = await new PgBoss({ connectionString: url, supervise: false }).start()
  const utils = await makeWorkerUtils({ pgPool: pool, logger: SILENT })
  await utils.migrate()
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const holdfast = connect({ environment })
  const stop = async () => {
    await Promise.all([boss.stop(), utils.release(), holdfast.close(), redis.stop()])
    await pool.end()
  }
  return { redis: { url: redis.url }, pool, boss, utils, environment, holdfast, stop }
}

/** Returns the options that have one of the names, and the others. */
function split(options: Options, ...names: string[]): [object, object] {
  const entries = Object.entries(options)
  return [
    Object.fromEntries(entries.filter(([name]) => names.includes(name))),
    Object.fromEntries(entries.filter(([name]) => !names.includes(name))),
  ]
}

async function openBullMq({ redis: connection }: Servers, setup: Setup): Promise<Queue> {
  const { name, options, handle, defer } = setup
  const queue = new BullQueue<Data>(name, { connection })
  defer(() => queue.close())
  let worker: BullWorker<Data> | undefined
  return {
    add: async (data, given) =>
      (await queue.add(name, data, split(given, 'concurrency', 'limiter')[1])).id ?? '',
    async work() {
      const own = {
        connection,
        lockDuration: 300_000,
        ...split(options, 'concurrency', 'limiter')[0],
      }
      const started = new BullWorker<Data>(name, ({ data }) => handle(data, undefined), own)
      defer(() => started.close(true))
      await (worker = started).waitUntilReady()
    },
    settle: () =>
      eventually(async () => {
        const isHeld = (await queue.isPaused()) || (await queue.getRateLimitTtl(2)) > 0
        const counts = await queue.getJobCounts('active', 'waiting', 'prioritized')
        return isHeld ? counts['active'] === 0 : Object.values(counts).every((n) => n === 0)
      }),
    skipDelays: () => queue.promoteJobs(),
    hasEnded: async (id) =>
      ['completed', 'failed', 'unknown'].includes(await queue.getJobState(id)),
    async dueMs(id) {
      const found = await queue.getJob(id)
      return (found?.processedOn ?? found?.timestamp ?? NaN) + (found?.delay ?? NaN)
    },
    occurrencesMs: async () => (await queue.getJobSchedulers()).map(({ next }) => next ?? NaN),
    scope: async (id) => ({ queue, worker, job: await queue.getJob(id) }),
  }
}

async function openPgBoss({ boss, pool }: Servers, setup: Setup): Promise<Queue> {
  const { name, options, handle, defer } = setup
  await boss.createQueue(name, split(options, 'policy')[0])
  defer(() => boss.offWork(name))
  const isAny = async (sql: string) => (await pool.query(sql, [name])).rowCount !== 0
  return {
    add: async (data, given) =>
      (await boss.send(name, data, split(given, 'policy', 'localConcurrency')[1])) ?? '',
    async work() {
      const own = { pollingIntervalSeconds: 0.5, ...split(options, 'localConcurrency')[0] }
      await boss.work<Data>(name, own, async (batch) => {
        for (const { data, signal } of batch) await handle(data, signal)
      })
    },
    settle: () =>
      eventually(async () => {
        await boss.drain(name)
        return !(await isAny(`
          select from pgboss.job join pgboss.queue using (name)
          where name = $1
            and (state = 'active' or state < 'active' and start_after <= now() and paused_on is null)`))
      }),
    skipDelays: () =>
      isAny(`update pgboss.job set start_after = now() where name = $1 and state < 'active'`),
    hasEnded: async (id) => (await boss.findJobs(name, { id }))[0]?.completedOn instanceof Date,
    dueMs: async (id) => Number((await boss.findJobs(name, { id }))[0]?.startAfter),
    occurrencesMs: async () =>
      (await boss.getSchedules(name)).map(({ cron, timezone: tz }) =>
        Number(boss.previewSchedule(cron, { tz, count: 1 })[0]),
      ),
    scope: async () => ({ boss }),
  }
}

async function openGraphile({ utils, pool }: Servers, setup: Setup): Promise<Queue> {
  const { name, options, handle, defer } = setup
  const select = async (condition: string) => {
    const sql = `select id, run_at from graphile_worker.jobs where task_identifier = $1 and (${condition})`
    return (await pool.query<{ id: string; run_at: Date }>(sql, [name])).rows
  }
  return {
    add: async (data, given) => (await utils.addJob(name, data, split(given, 'concurrency')[1])).id,
    async work() {
      const runner = await runGraphile({
        pgPool: pool,
        logger: SILENT,
        noHandleSignals: true,
        pollInterval: 50,
        crontab: '',
        // The payload is what `add` has stored.
        taskList: { [name]: (data) => handle(data as Data, undefined) },
        ...split(options, 'concurrency')[0],
      })
      defer(() => runner.stop())
    },
    settle: () =>
      eventually(async () => {
        const busy = await select(
          'locked_at is not null or run_at <= now() and attempts < max_attempts',
        )
        return busy.length === 0
      }),
    async skipDelays() {
      const ids = (await select('attempts < max_attempts')).map(({ id }) => id)
      await utils.rescheduleJobs(ids, { runAt: new Date() })
    },
    hasEnded: async (id) =>
      (await select(`id = ${id} and (locked_at is not null or attempts < max_attempts)`)).length ===
      0,
    dueMs: async (id) => Number((await select(`id = ${id}`))[0]?.run_at),
    occurrencesMs: async () => [],
    scope: async () => ({ utils }),
  }
}

async function openHoldfast({ holdfast, environment }: Servers, setup: Setup): Promise<Queue> {
  const { name, options, handle, defer } = setup
  const { jobs } = holdfast
  const ofEnqueue = ['delay', 'priority', 'uniqueKey']
  // As in the guide, the process that enqueues has a declaration without `run`.
  const shared = { name, ...split(options, ...ofEnqueue)[1] }
  const invoice = job<Data>(shared)
  const withRun = job<Data>({ ...shared, run: ({ input, signal }) => handle(input, signal) })
  const workers: RunningWorker[] = []
  return {
    add: async (data, given) =>
      (await jobs.enqueue(invoice, data, split(given, ...ofEnqueue)[0])).id,
    async work(given) {
      const concurrency = given?.isSerial ? 1 : undefined
      const worker = await startWorker({ jobs: [withRun], environment, concurrency, lease: '5m' })
      defer(() => worker.drain())
      workers.push(worker)
    },
    settle: () => Promise.all(workers.map((worker) => worker.settle({ timeout: '10m' }))),
    skipDelays: () => jobs.runNow(invoice, { status: ['scheduled', 'retrying'] }),
    hasEnded: async (id) => (await jobs.get(invoice, id))?.endedAt !== undefined,
    dueMs: async (id) => Number((await jobs.get(invoice, id))?.dueAt),
    occurrencesMs: async () => (await jobs.schedules(invoice)).items.map(({ nextAt }) => +nextAt),
    scope: async () => ({ jobs, invoice }),
  }
}

export const DRIVERS: Record<QueueName, (servers: Servers, setup: Setup) => Promise<Queue>> = {
  BullMQ: openBullMq,
  'pg-boss': openPgBoss,
  'Graphile Worker': openGraphile,
  Holdfast: openHoldfast,
}
