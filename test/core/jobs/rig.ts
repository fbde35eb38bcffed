/**
 * Instances of one service, `media`, that run the jobs under test in virtual time on a real database.
 */
import assert from 'node:assert/strict'
import type {
  HandlerExecutor,
  Job,
  JobSnapshot,
  JobStatus,
  JobWriter,
  Workflow,
  Schedule,
  TransactionContext,
} from 'holdfast'
import { contract, service, system } from 'holdfast/services'
import { z } from 'zod'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import { nodeRandom } from '../../../src/core/base/world/node.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { executeTransaction } from '../../../src/core/transaction/idempotent-transaction.ts'
import { serviceContextOf, type ServiceHost } from '../../../src/services/host/host.ts'
import type { SqlExecutor } from '../../../src/core/model/executor.ts'
import type { JobChange, TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { newTrace } from '../../../src/core/telemetry/trace-context.ts'
import { runInContext } from '../../../src/core/telemetry/context.ts'
import type { DatabaseEngine, FreshDatabase } from '../../support/databases.ts'
import { database, type InstanceOptions } from '../workflows/rig.ts'
import { holdfast } from '../../support/holdfast.ts'
import { START_MS, VirtualTime } from '../../conformance/work-queue/virtual-time.ts'

export { database, Gate, log } from '../workflows/rig.ts'

export const media = contract(
  'media',
  {},
  { principal: z.object({ id: z.string(), tenant: z.string().optional() }) },
)

/** The year of the virtual clock. */
export const YEAR = new Date(START_MS).getUTCFullYear()

/** Options that most jobs in the tests share. */
export const defaults = { name: 'encode', input: z.string(), retry: { maxDelay: '10ms' } } as const

const MIGRATIONS = [{ number: 1, name: 'log', sql: 'create table log (n serial, line text)' }]

/** What one instance runs, and how. */
export interface Release extends Pick<InstanceOptions, 'db' | 'wrap'> {
  readonly jobs?: readonly Job[]
  readonly workflows?: readonly Workflow[]
  readonly schedules?: readonly Schedule<typeof media, HandlerExecutor>[]
}

const userOf = (tenant?: string) => (tenant === undefined ? undefined : { id: 'ada', tenant })

/** The running instances. Disposing of it stops them. */
export class JobRig implements AsyncDisposable {
  readonly telemetry: TelemetryEvent[] = []
  readonly hosts: ServiceHost[] = []
  readonly db: Database
  readonly pool: FreshDatabase
  readonly time: VirtualTime

  private constructor(pool: FreshDatabase) {
    this.pool = pool
    this.time = new VirtualTime(pool)
    const { connections, world } = this.time.createProcess()
    this.db = openDatabase(connections, world)
  }

  static async open(engine: DatabaseEngine, release: Release, instances = 1): Promise<JobRig> {
    const template = release.workflows === undefined ? 'virtual jobs' : 'virtual workflows'
    const rig = new JobRig(await engine.fresh(template))
    await rig.time.install()
    while (rig.hosts.length < instances) await rig.addInstance(release)
    return rig
  }

  async addInstance({ db = database, wrap = (each) => each, ...work }: Release): Promise<void> {
    const declared = service(media, db, { ...work, handlers: {} })
    // A start is identified by its microsecond, and each reading of the clock takes one.
    await this.db.query('select clock_timestamp()')
    const { connections, world } = this.time.createProcess()
    const acquire = async (ms: number) => wrap(await connections.acquire(ms))
    const host = assembleHost({
      service: declared,
      system: system('studio', { services: [declared] }),
      world,
      connections: { exclusive: false, acquire, close: async () => {} },
      migrations: MIGRATIONS,
      shutdownGraceMs: 3_000,
      resolve: (target) => `http://${target}:1`,
      onTelemetry: (each) => this.telemetry.push(each),
    })
    await host.start()
    this.hosts.push(host)
  }

  async stop(): Promise<void> {
    await this.time.advanceThrough(Promise.all(this.hosts.splice(0).map((host) => host.drain())))
  }

  /** Runs a handler's transaction in the first instance. */
  async handle<T>(
    work: (context: TransactionContext<typeof media, SqlExecutor>) => Promise<T>,
    tenant?: string,
  ): Promise<T> {
    const host = serviceContextOf(this.hosts[0] ?? assert.fail('no instance is running'))
    const context = { trace: newTrace(nodeRandom), deadline: undefined, operation: 'media.test' }
    return runInContext({ ...context, principal: userOf(tenant) }, () =>
      executeTransaction(host, 50_000, (_, scope) => work(scope as never)),
    )
  }

  async enqueue<Input>(job: Job<Input>, input: NoInfer<Input>, tenant?: string): Promise<string> {
    return (await this.handle(({ jobs }) => jobs.enqueue(job, input), tenant)).id
  }

  /** Uses jobs outside of any instance. */
  outside(tenant?: string): JobWriter {
    return holdfast.in(this.db, { principal: userOf(tenant) }).jobs
  }

  async until<Result>(
    job: Job<never, Result>,
    id: string,
    status: JobStatus = 'completed',
    tenant?: string,
  ): Promise<JobSnapshot<Result>> {
    return this.time
      .advanceUntil(async () => {
        const found = await this.outside(tenant).get(job, id)
        return found?.status === status && found
      })
      .catch((cause: unknown) => {
        console.error(this.telemetry.slice(-3))
        throw cause
      })
  }

  /** Gives every running job to a process that has died, and lets its lease expire. */
  async loseLeases(): Promise<void> {
    await this.db.query(
      `update hf.job set owner = 'dead', wake_at = now() where status = 'running'`,
    )
  }

  count(change: JobChange): number {
    return this.telemetry.filter((each) => each.type === 'job' && each.change === change).length
  }

  async lines(): Promise<string[]> {
    const { rows } = await this.db.query<{ line: string }>('select line from log order by n')
    return rows.map(({ line }) => line)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
    await this.pool[Symbol.asyncDispose]()
  }
}

/** Returns entries for `enqueueMany`. */
export function entries(
  count: number,
  inputOf: (index: number) => string = String,
): { input: string }[] {
  return Array.from({ length: count }, (_, index) => ({ input: inputOf(index) }))
}
