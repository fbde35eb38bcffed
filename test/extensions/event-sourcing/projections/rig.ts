/**
 * Runs releases of the `ledger` service side by side on one PostgreSQL database.
 */
import assert from 'node:assert/strict'
import type { SqlExecutor, TransactionContext } from 'holdfast'
import type { Principal, System } from 'holdfast/services'
import type { Projection } from 'holdfast/event-sourcing'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import type { ServiceContext } from '../../../../src/services/context/service-context.ts'
import type { Database } from '../../../../src/core/db/database.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { executeTransaction } from '../../../../src/core/transaction/idempotent-transaction.ts'
import { type ServiceHost, serviceContextOf } from '../../../../src/services/host/host.ts'
import { assembleHost } from '../../../../src/serve/assemble-host.ts'
import { readMigrations } from '../../../../src/services/host/migrations.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { listProjections } from '../../../../src/extensions/event-sourcing/projections/status.ts'
import { registerProjection } from '../../../../src/extensions/event-sourcing/projections/registration.ts'
import { newTrace } from '../../../../src/core/telemetry/trace-context.ts'
import { runInContext } from '../../../../src/core/telemetry/context.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../../src/core/base/world/node.ts'
import { postgres } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'
import { account, type ledger, selectDifferences } from './ledger/system.ts'

type Context = TransactionContext<typeof ledger, SqlExecutor>

interface Total {
  readonly status: number
  readonly version: number
  readonly cents: number
  readonly text: string
  readonly degraded: string | undefined
}

const timing = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const unused = () => Promise.reject(new Error('these hosts have no network'))

/** Appends one payment. */
export async function pay({ streams }: Context, id: string, cents = 1): Promise<void> {
  const data = { id, cents, owner: 'Ada Lovelace' }
  await streams.append(account, id, { type: 'paid', data }, { expectedVersion: 'any' })
}

/** One running instance. */
export class Instance {
  readonly host: ServiceHost
  readonly context: ServiceContext

  constructor(host: ServiceHost) {
    this.host = host
    this.context = serviceContextOf(host)
  }

  /** Runs `work` like a handler. */
  run<T>(work: (context: Context) => Promise<T>, principal?: Principal): Promise<T> {
    const operation = { trace: newTrace(nodeRandom), deadline: undefined, operation: 'ledger.pay' }
    return runInContext({ ...operation, principal }, () =>
      executeTransaction(this.context, 120_000, (_tx, context) => work(context as never)),
    )
  }

  pay(id: string, cents = 1): Promise<void> {
    return this.run((context) => pay(context, id, cents))
  }

  /** Calls the query `total` through the server. */
  async total(id: string): Promise<Total> {
    const { status, headers, body } = await this.host.handle({
      method: 'POST',
      path: '/ledger/total',
      headers: { 'content-type': 'application/json', 'holdfast-deadline-ms': '60000' },
      readBody: () => Buffer.from(JSON.stringify({ id })),
      signal: new AbortController().signal,
    })
    const text = Buffer.from(body).toString()
    return { ...JSON.parse(text), status, text, degraded: headers['holdfast-degraded'] }
  }

  async status(version: number) {
    const all = await listProjections(this.context.service, this.context.database)
    const found = all.find((each) => each.version === version)
    assert.ok(found)
    return found
  }

  /** Waits until a version is live and has applied everything. */
  async caughtUp(version: number): Promise<void> {
    await eventually(async () => {
      const { status, pending } = await this.status(version)
      return status === 'live' && pending === 0
    })
  }
}

/** A database and its instances. */
export class Rig implements AsyncDisposable {
  readonly url: string
  readonly database: Database
  /** The errors that the instances have reported. */
  readonly errors: unknown[] = []
  readonly #hosts: ServiceHost[] = []

  constructor(url: string) {
    this.url = url
    this.database = openDatabase(connectPostgres({ url }), timing)
  }

  static async create(): Promise<Rig> {
    await using fresh = await postgres.fresh('projections')
    return new Rig(fresh.url ?? '')
  }

  async start(system: System): Promise<Instance> {
    const [service] = system.services
    assert.ok(service)
    const host = assembleHost({
      service,
      system,
      world: { ...timing, network: { send: unused, listen: unused } },
      connections: connectPostgres({ url: this.url }),
      migrations: await readMigrations(service),
      resolve: (target) => `http://${target}`,
      access: 'audit',
      onTelemetry: (event) => event.type === 'error' && this.errors.push(event.error),
    })
    this.#hosts.push(host)
    await host.start()
    return new Instance(host)
  }

  /** Registers a version as the start of a release would, without running its worker. */
  async register(projection: Projection): Promise<void> {
    await migrate(this.database, [], ALL_FEATURES)
    await registerProjection(this.database, projection)
  }

  async rows(text: string): Promise<readonly Record<string, unknown>[]> {
    return (await this.database.query(text, [], { timeoutMs: 60_000 })).rows
  }

  /** Asserts that a version has applied each stored event once and in order. */
  async assertExact(version: number): Promise<void> {
    assert.deepEqual(await this.rows(selectDifferences(version)), [])
  }

  /** Stops all instances. */
  async drain(): Promise<void> {
    await Promise.all(this.#hosts.splice(0).map((host) => host.drain()))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.drain()
    await this.database.close()
  }
}

/** Appends a payment in a transaction that stays open until the returned function is called. */
export async function holdOpen(instance: Instance, id: string): Promise<() => Promise<void>> {
  const [stored, finish] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const committed = instance.run(async (context) => {
    await pay(context, id, 500)
    // A read sends the event, which takes its place in the sequence.
    await context.streams.read(account, id)
    stored.resolve()
    await finish.promise
  })
  await Promise.race([stored.promise, committed])
  return async () => {
    finish.resolve()
    await committed
  }
}
