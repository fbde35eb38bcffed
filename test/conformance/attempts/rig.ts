/**
 * One item of any kind of work, on PostgreSQL in virtual time. The test supplies the function.
 */
import assert from 'node:assert/strict'
import { after } from 'node:test'
import { event, job, type Risk, subscribe, withPrepare, workflow } from 'holdfast'
import { contract, service, sql } from 'holdfast/services'
import { z } from 'zod'
import type { Database } from '../../../src/core/db/database.ts'
import type { Executor } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { executeTransaction } from '../../../src/core/transaction/idempotent-transaction.ts'
import type { AttemptRecord } from '../../../src/core/queue/history.ts'
import { measureQueues } from '../../../src/core/queue/measure.ts'
import { timelineOf, type TimelineStep } from '../../../src/core/operate/workflows/timeline.ts'
import { changeJobs } from '../../../src/core/operate/jobs/changes.ts'
import { JOBS } from '../../../src/core/operate/search/job-snapshots.ts'
import { showRun } from '../../../src/core/operate/workflows/show-runs.ts'
import { retryRun } from '../../../src/core/operate/repairs/retry-run.ts'
import { serviceContextOf, type ServiceHost } from '../../../src/services/host/host.ts'
import type { EndingContext } from '../../../src/core/model/attempt-ending.ts'
import type { HandlerExecutor } from '../../../src/core/model/executor.ts'
import type { QueueOptions } from '../../../src/core/model/work-queue.ts'
import type { TransactionContext } from '../../../src/core/model/handler.ts'
import type { LogRecord } from '../../../src/core/telemetry/log.ts'
import { newTrace } from '../../../src/core/telemetry/trace-context.ts'
import { runInContext } from '../../../src/core/telemetry/context.ts'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { postgres } from '../../support/databases.ts'
import { log, readLog, SECOND, startHost } from '../work-queue/rig.ts'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import { type VirtualProcess, VirtualTime } from '../work-queue/virtual-time.ts'

/** Each place in which the application's code runs as part of an attempt. */
export const KINDS = [
  'job',
  'step',
  'prepare phase',
  'complete',
  'transaction step',
  'event handler',
] as const

export type Kind = (typeof KINDS)[number]

/** What the function receives. Only a job and a step have `attempt`, and transactions have no `signal`. */
export interface Context extends EndingContext {
  readonly attempt?: number
  readonly signal?: AbortSignal
}

/** The declaration of the item. Its function has 10 seconds. */
export interface Work extends Pick<QueueOptions, 'retry'> {
  /** `start` counts the calls from 1. */
  readonly run: (context: Context, start: number) => unknown
  readonly leaseMs?: number
}

/** The state of the item, in the same terms for all kinds. */
export interface State {
  readonly status: string
  readonly failures: number
  readonly error: string | null
  readonly history: readonly AttemptRecord[]
}

const media = contract('media', { uploaded: event({ payload: z.object({}) }) })
const database = sql({ migrations: new URL('./', import.meta.url) })
const RUN = { name: 'main', id: 'one' }
const COLUMNS = `status, failures, error, coalesce(attempt_history, '[]') as history`

/** Each transaction writes `done` before it calls the function. A job or a run that fails commits `gave up`. */
function declare(kind: Kind, run: (context: Context) => unknown, { retry = {} }: Work) {
  // The function returns anything, as an untyped SDK does.
  const outside = async (context: Context) => (await run(context)) as undefined
  const inside = async (context: Context & { tx: Executor }) => {
    await log(context.tx, 'done')
    return outside(context)
  }
  const limit = { timeout: '10s' } as const
  const encode = job(media, database, {
    name: 'main',
    retry,
    ...limit,
    onFailed: ({ tx }) => log(tx, 'gave up'),
    run(context) {
      const { complete, fail, retryAfter } = context
      if (kind === 'job') return outside(context)
      return complete(({ tx }) => inside({ tx, fail, retryAfter }), limit)
    },
  })
  const publish = workflow(media, database, {
    name: RUN.name,
    input: z.string(),
    id: (id) => id,
    retry,
    onCompensated: ({ tx }) => log(tx, 'gave up'),
    async run(w) {
      await (kind === 'step'
        ? w.step('main', outside, { ...limit, compensate: false })
        : w.transaction('main', inside, limit))
    },
  })
  type Scope = TransactionContext<typeof media, HandlerExecutor>
  if (kind === 'job' || kind === 'complete')
    return {
      declared: service(media, database, { handlers: {}, jobs: [encode] }),
      enqueue: ({ jobs }: Scope): unknown => jobs.enqueue(encode, 'one'),
    }
  if (kind === 'step' || kind === 'transaction step')
    return {
      declared: service(media, database, { handlers: {}, workflows: [publish] }),
      enqueue: ({ workflows }: Scope): unknown => workflows.start(publish, RUN.id),
    }
  return {
    declared: service(media, database, {
      handlers: {},
      subscriptions: [
        kind === 'event handler'
          ? subscribe(media.uploaded, inside, { retry })
          : subscribe(
              media.uploaded,
              withPrepare(
                (context) => outside(context),
                () => {},
              ),
              { retry },
            ),
      ],
    }),
    enqueue: ({ emit }: Scope): unknown => emit.uploaded({}),
  }
}

/** Never returns, and never looks at its signal. */
export const hang = (): Promise<never> => new Promise(() => {})

/** Rejects when the signal aborts. */
export const untilAborted = ({ signal }: Context): Promise<never> =>
  new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))

/** The workers are named `host-1`, `host-2` and so on, and their releases `v1`, `v2` and so on. */
export class AttemptRig implements AsyncDisposable {
  readonly time: VirtualTime
  readonly db: Database
  readonly telemetry: TelemetryEvent[] = []
  readonly warnings: LogRecord[] = []
  /** The errors that only `onError` receives. */
  readonly hookErrors: unknown[] = []
  /** The `attempt` that each start has seen. */
  readonly starts: (number | undefined)[] = []
  readonly workers: { readonly process: VirtualProcess; readonly host: ServiceHost }[] = []
  readonly #listeners = new AsyncDisposableStack()
  readonly #kind: Kind
  readonly #work: Work
  readonly #declaration: ReturnType<typeof declare>

  private constructor(time: VirtualTime, kind: Kind, work: Work) {
    this.#kind = kind
    this.#work = work
    this.#declaration = declare(
      kind,
      (context) => work.run(context, this.starts.push(context.attempt)),
      work,
    )
    this.time = time
    const { connections, world } = this.time.createProcess()
    this.db = openDatabase(connections, world)
  }

  /** Starts a worker and the item's first attempt. */
  static async start(time: VirtualTime, kind: Kind, work: Work): Promise<AttemptRig> {
    const rig = new AttemptRig(time, kind, work)
    await rig.addWorker()
    const { host } = rig.worker
    const context = serviceContextOf(host)
    const listener = await context.world.network.listen({ host: 'media', port: 1 }, (request) =>
      host.handle(request),
    )
    rig.#listeners.defer(() => void listener.close())
    const operation = {
      trace: newTrace(context.world.random),
      deadline: undefined,
      operation: 'media.test',
    }
    await runInContext(operation, () =>
      // The scope is that of the service which `enqueue` was declared for.
      executeTransaction(context, 5 * SECOND, async (_, scope) =>
        rig.#declaration.enqueue(scope as never),
      ),
    )
    await rig.time.settle()
    await rig.time.advance(25, 2)
    return rig
  }

  get #isEvent(): boolean {
    return this.#kind === 'prepare phase' || this.#kind === 'event handler'
  }

  /** The latest worker. */
  get worker(): AttemptRig['workers'][number] {
    return this.workers.at(-1) ?? assert.fail('no worker has started')
  }

  /** The errors that have been reported to the log. */
  get errors(): unknown[] {
    return this.telemetry.flatMap((each) => (each.type === 'error' ? [each.error] : []))
  }

  async addWorker(): Promise<void> {
    const process = this.time.createProcess()
    const number = this.workers.length + 1
    const worker = { name: `host-${number}`, release: `v${number}`, leaseMs: this.#work.leaseMs }
    const logs = { level: 'warn', write: (line: LogRecord) => this.warnings.push(line) } as const
    const host = await startHost(this.#declaration.declared, process, this.telemetry, {
      worker,
      logs,
      errorHook: ({ error }) => this.hookErrors.push(error),
    })
    this.workers.push({ process, host })
    await this.time.settle()
  }

  /** Lets time pass in steps that are short enough for leases to be renewed. */
  wait(seconds: number): Promise<void> {
    return this.time.advance(SECOND, seconds)
  }

  /** Replaces the worker after a graceful shutdown. */
  async deploy(): Promise<void> {
    void this.worker.host.drain()
    await this.time.settle()
    await this.time.advance(3 * SECOND, 3)
    await this.crash()
  }

  /** Replaces the worker after a graceful shutdown. The old process goes on. */
  async restart(): Promise<void> {
    void this.worker.host.drain()
    await this.time.settle()
    await this.time.advance(2.5 * SECOND, 3)
    await this.addWorker()
  }

  /** Stops the worker at once, and starts another when the lease has expired. */
  async crash(): Promise<void> {
    this.worker.process.isFrozen = true
    await this.time.advance(16 * SECOND)
    await this.addWorker()
    await this.wait(6)
  }

  /** Retries the run or the jobs, as an operator who accepts some risks. */
  async retry(allow: readonly Risk[]): Promise<void> {
    const operator = { actor: 'test' }
    const filter = { kind: JOBS, bucketSql: 'true', names: ['main'] }
    if (this.#kind.includes('step'))
      await retryRun(operatorStore(this.db), { ...RUN, allow }, operator)
    else await changeJobs(operatorStore(this.db), 'retry', filter, { allow })
    await this.time.notify()
  }

  /** Returns the value of `holdfast.jobs.stuck`. */
  async countStuck(): Promise<number | undefined> {
    return (await measureQueues(this.db, 'job', [], 5 * SECOND))[0]?.stuck
  }

  /** Returns the first step of the run, as `holdfast workflows show` lists it. */
  async showStep(): Promise<TimelineStep | undefined> {
    return timelineOf(await showRun(this.db, RUN))[0]
  }

  lines(): Promise<string[]> {
    return readLog(this.db)
  }

  /** A dead letter and a compensated run count as failed, and a deleted event as completed. */
  async read(): Promise<State> {
    if (this.#isEvent) {
      const [row] = (await this.db.query<State>(`select ${COLUMNS} from hf.waiting_event`)).rows
      if (row === undefined) return { status: 'completed', failures: 0, error: null, history: [] }
      return { ...row, status: row.status === 'parked' ? 'failed' : row.status }
    }
    const [row = assert.fail()] = (await this.db.query<State>(`select ${COLUMNS} from hf.job`)).rows
    if (!this.#kind.includes('step')) return row
    const { status, entries } = await showRun(this.db, RUN)
    const { setback, history = [] } = entries[0]?.step ?? {}
    return {
      ...row,
      status: status === 'compensated' || status === 'failed' ? 'failed' : row.status,
      failures: setback?.failures ?? 0,
      history,
    }
  }

  /** Asserts some fields of the state, and the number of starts. */
  async assertState(expected: Partial<State> & { readonly starts: number }): Promise<void> {
    const actual = { ...(await this.read()), starts: this.starts.length }
    assert.deepEqual(actual, { ...actual, ...expected })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { process } of this.workers) process.isFrozen = true
    await this.#listeners.disposeAsync()
    const table = this.#isEvent ? 'waiting_event' : 'job'
    await this.db.query(`with lines as (delete from log) delete from hf.${table}`)
    if (this.#kind.includes('step')) await this.db.query('delete from hf.workflow_step')
    // The leases of the frozen workers expire.
    await this.time.advance(60 * SECOND)
  }
}

/** Returns a function that starts a rig. The rigs of a file share a database, which takes long to create. */
export async function openRigs(): Promise<(kind: Kind, work: Work) => Promise<AttemptRig>> {
  const pool = await postgres.fresh('virtual core')
  after(() => pool[Symbol.asyncDispose]())
  const time = new VirtualTime(pool)
  await time.install()
  return (kind, work) => AttemptRig.start(time, kind, work)
}
