/**
 * Workers of one kind of work, in virtual time. Each action resolves when the workers have done all
 * that they can, so a test can also assert that something has not started.
 */
import assert from 'node:assert/strict'
import { AsyncResource } from 'node:async_hooks'
import { type Service, system } from 'holdfast/services'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import type { Database } from '../../../src/core/db/database.ts'
import type { Executor } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { RANK_SQL } from '../../../src/core/queue/tables.ts'
import type { HostOptions } from '../../../src/services/host/host-options.ts'
import type { ServiceHost } from '../../../src/services/host/host.ts'
import { appendStatement } from '../../../src/core/operate/overrides/store.ts'
import type { OverrideLimits } from '../../../src/core/runtime/active-overrides.ts'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import type { DatabaseEngine, FreshDatabase } from '../../support/databases.ts'
import type { Driver, Ending, Item, User, Work } from './driver.ts'
import { type VirtualProcess, VirtualTime } from './virtual-time.ts'
import { findKeyring } from '../../../src/core/encryption/keyring.ts'

export const SECOND = 1_000
export const MINUTE = 60 * SECOND
export const HOUR = 60 * MINUTE
export const DAY = 24 * HOUR

/** Returns a user of a tenant. */
export const tenant = (name: string, id = 'ada'): User => ({ id, tenant: name })

/** Returns items whose keys are the first letters of their labels. */
export const keyed = (labels: string): Item[] =>
  labels.split(' ').map((label) => ({ label, key: label.charAt(0) }))

/** Returns the numbers from 0 to `count - 1`. */
export const range = (count: number): number[] => Array.from({ length: count }, (_, n) => n)

/** Writes a line that `readLog` returns. */
export async function log(tx: Executor, line: string): Promise<void> {
  await tx.query('insert into log (line) values ($1)', [line])
}

/** Returns the committed lines. */
export async function readLog(db: Executor): Promise<string[]> {
  const { rows } = await db.query<{ line: string }>('select line from log order by n')
  return rows.map(({ line }) => line)
}

/** Starts an instance of a service that has the table `log`. */
export async function startHost(
  service: Service,
  { world, connections }: Pick<VirtualProcess, 'world' | 'connections'>,
  telemetry: TelemetryEvent[],
  options: Pick<HostOptions, 'worker' | 'logs' | 'errorHook' | 'keyring'> = {},
): Promise<ServiceHost> {
  const host = assembleHost({
    ...options,
    service,
    system: system('studio', { services: [service] }),
    world,
    connections,
    migrations: [{ number: 1, name: 'log', sql: 'create table log (n serial, line text)' }],
    resolve: (target) => `http://${target}:1`,
    onTelemetry: (each) => telemetry.push(each),
  })
  await host.start()
  return host
}

/** Only the first ordered job of a key needs a turn, and any turn of that key leads to it. */
const IS_ORDER_COVERED = `key_position is not null and (
  id <> hf.job_first_of_key(name, tenant, key)
  or exists (select from hf.job_turn where (line, tenant, key) = (hf.job_line(item), item.tenant, item.key)))`

/** Checks ready-items-are-reachable (`claim.sql`) in one snapshot. */
export async function assertCovered(db: Executor, table: string): Promise<void> {
  const { rows } = await db.query(`
    select 'item' as uncovered, account, key
    from hf.${table} as item
    where status = 'ready' and not (${table === 'job' ? IS_ORDER_COVERED : 'false'}) and not exists (
      select
      from hf.${table}_turn
      where line = hf.${table}_line(item)
        and (account, key, version) = (item.account, item.key, item.version)
        and rank = ${RANK_SQL}
        and (key = '' or tenant = item.tenant)
        and item.wake_at between from_at and until_at
        and not has_keys)
    union all
    select 'key', account, key
    from hf.${table}_turn as lane
    where key <> '' and not exists (
      select
      from hf.${table}_turn
      where (line, account, rank, version) = (lane.line, lane.account, lane.rank, lane.version)
        and from_at <= lane.turn_at
        and has_keys)`)
  assert.deepEqual(rows, [], 'ready-items-are-reachable')
}

/** Counts the turns. */
export async function countTurns(db: Executor, table: string): Promise<number> {
  return (await db.query(`select from hf.${table}_turn`)).rows.length
}

interface Row {
  readonly status: string
  readonly failures: number
  readonly crashes: number
  readonly error: string
  readonly dueInMs: number
}

/** Without `run`, an item runs until the test calls `end`. */
export class WorkRig implements AsyncDisposable {
  readonly time: VirtualTime
  readonly db: Database
  readonly telemetry: TelemetryEvent[] = []
  readonly workers: { readonly process: VirtualProcess; readonly host: ServiceHost }[] = []
  /** Ends the latest attempt of each running item. */
  readonly running = new Map<string, (ending: Ending) => void>()
  readonly #items = new Map<string, { readonly id: string; readonly user: User | undefined }>()
  readonly #started: string[] = []
  readonly #pool: FreshDatabase
  readonly #driver: Driver
  readonly #work: Partial<Work>

  private constructor(pool: FreshDatabase, driver: Driver, work: Partial<Work>) {
    this.#pool = pool
    this.#driver = driver
    this.#work = work
    this.time = new VirtualTime(pool)
    const { connections, world } = this.time.createProcess()
    this.db = openDatabase(connections, world)
  }

  static async open(
    engine: DatabaseEngine,
    driver: Driver,
    work: Partial<Work> = {},
    workers = 1,
  ): Promise<WorkRig> {
    await using onFailure = new AsyncDisposableStack()
    const pool = await engine.fresh(driver.hasJobFeatures ? 'virtual jobs' : 'virtual workflows')
    const rig = onFailure.use(new WorkRig(pool, driver, work))
    await rig.time.install()
    do await rig.addWorker()
    while (rig.workers.length < workers)
    if (workers === 0) rig.kill()
    onFailure.move()
    return rig
  }

  async addWorker(changes: Partial<Work> = {}): Promise<void> {
    const work = { ...this.#work, ...changes }
    const service = this.#driver.declare({
      ...work,
      run: (attempt) => {
        this.#started.push(attempt.label)
        return work.run?.(attempt) ?? new Promise((end) => this.running.set(attempt.label, end))
      },
    })
    const process = this.time.createProcess()
    const keyring = findKeyring(this.#driver)
    this.workers.push({
      process,
      host: await startHost(service, process, this.telemetry, { keyring }),
    })
    await this.time.settle()
  }

  /** Stops all workers without a shutdown. */
  kill(): void {
    for (const { process } of this.workers.splice(0)) process.isFrozen = true
    this.running.clear()
  }

  /** Kills all workers, starts one when their leases have expired, and waits until it may take them over. */
  async crash(): Promise<void> {
    this.kill()
    await this.time.advance(16 * SECOND)
    await this.addWorker()
    await this.time.advance(5 * SECOND)
  }

  /** Asks all workers to stop. */
  async drain(): Promise<void> {
    for (const { host } of this.workers.splice(0)) void host.drain()
    await this.time.settle()
  }

  /** A string lists the labels of items without options. */
  async enqueue(given: string | readonly Item[], user?: User, name?: 'other'): Promise<void> {
    const items = typeof given === 'string' ? given.split(' ').map((label) => ({ label })) : given
    const ids = await this.#driver.enqueue(this.db, items, user, name)
    for (const [index, { label }] of items.entries())
      this.#items.set(label, { id: ids[index] ?? assert.fail(), user })
    await this.time.notify()
  }

  /** Enqueues each item for the tenant with the name of its key, in one batch. No worker may be running. */
  async enqueueForTenants(items: readonly Item[]): Promise<void> {
    const table = `hf.${this.#driver.table}`
    await this.enqueue(items.map((item) => ({ ...item, delay: '1h' })))
    // A run is ready until its driver delays it, and a worker would first have to remove each of those turns.
    await this.db.query(`delete from ${table}_turn
      where account = '' and key in (select key from ${table} where status = 'scheduled')`)
    await this.db.query(`update ${table} set tenant = key, account = key, status = 'ready',
      wake_at = wake_at - interval '1 hour' where status = 'scheduled'`)
  }

  /** Keeps a transaction open during `meanwhile`, and rolls it back if that throws. It needs PostgreSQL. */
  whileOpen(
    work: (tx: Executor) => Promise<unknown>,
    meanwhile: () => Promise<void>,
  ): Promise<void> {
    const outside = AsyncResource.bind(meanwhile)
    return this.db.transaction({ timeoutMs: MINUTE }, (tx) => work(tx).then(outside))
  }

  async end(label: string, ending: Ending = 'done'): Promise<void> {
    const end = this.running.get(label) ?? assert.fail(`${label} is not running`)
    this.running.delete(label)
    end(ending)
    await this.time.settle()
  }

  async cancel(label: string): Promise<void> {
    await this.#driver.cancel(this.db, this.idOf(label), this.#items.get(label)?.user)
  }

  async retry(label: string): Promise<void> {
    await this.#driver.retry(this.db, this.idOf(label))
    await this.time.notify()
  }

  /** Sets an override for an hour, and waits until the workers know it. */
  async override(limits: OverrideLimits, accounts: readonly string[] = ['']): Promise<void> {
    const startsAtMs = this.time.wallMs
    const change = {
      target: this.#driver.overrideTarget,
      limits,
      caller: '',
      actor: 'test',
      reason: '',
      startsAtMs,
      endsAtMs: startsAtMs + HOUR,
    }
    await this.db.queryAll(
      accounts.map((account) =>
        appendStatement({ ...change, id: crypto.randomUUID(), tenant: account }),
      ),
    )
    await this.time.advance(5 * SECOND)
  }

  /** Returns the labels of the attempts that have started since the last call. */
  takeStarted(): string[] {
    return this.#started.splice(0)
  }

  /** Asserts the result of `takeStarted`. */
  assertStarted(labels: string): void {
    assert.equal(this.takeStarted().join(' '), labels)
  }

  idOf(label: string): string {
    return this.#items.get(label)?.id ?? assert.fail(`${label} was not enqueued`)
  }

  async read(label: string): Promise<Row> {
    const { rows } = await this.db.query<Row>(
      `select ${this.#driver.columnsSql}, crashes, round(extract(epoch from wake_at - now()) * 1000)::float8 as "dueInMs"
       from hf.${this.#driver.table} where id = $1`,
      [this.idOf(label)],
    )
    return rows[0] ?? { status: 'deleted', failures: 0, crashes: 0, error: '', dueInMs: 0 }
  }

  async assertItem(label: string, status: string, fields: Partial<Row> = {}): Promise<void> {
    assert.partialDeepStrictEqual(
      { label, ...(await this.read(label)) },
      { label, status, ...fields },
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.kill()
    await this.#pool[Symbol.asyncDispose]()
  }
}
