/**
 * Releases of a small system that differ only in their subscriptions, and hosts that run them side by side on
 * PostgreSQL. Requests between the hosts are function calls.
 */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type { ServiceHost } from '../../src/services/host/host.ts'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import { contract } from '../../src/calls/model/contract.ts'
import { event } from '../../src/core/model/event.ts'
import { service } from '../../src/services/model/service.ts'
import { sql, type SqlExecutor } from '../../src/core/model/executor.ts'
import { system, type System } from '../../src/services/model/system.ts'
import { subscribe } from '../../src/core/model/subscription.ts'
import type { Database } from '../../src/core/db/database.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { Network, World } from '../../src/core/base/world/world.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { eventually } from './eventually.ts'
import { freshPostgresUrl } from './databases.ts'
import { incomingRequest, outboxIn } from './event-world.ts'
import type { OwnOutbox } from '../../src/core/events/outbox/own-outbox.ts'

const Step = z.object({ key: z.string(), n: z.int() })

/** The producer's contract. */
export const orders = contract('orders', {
  placed: event({ payload: Step, orderingKey: ({ key }) => key }),
  cancelled: event({ payload: Step, orderingKey: ({ key }) => key }),
  limited: event({ payload: Step, backlog: { maxEvents: 2 } }),
  optional: event({ payload: Step, backlog: { maxEvents: 2, overflow: 'drop' } }),
})

/** The name of an event of `orders`. */
export type EventName = 'placed' | 'cancelled' | 'limited' | 'optional'

const db = sql({ migrations: new URL('file:///nowhere/') })
const SEEN = { number: 1, name: 'seen', sql: 'create table seen (place serial, key text, n int)' }

interface Delivered {
  readonly tx: SqlExecutor
  readonly event: z.infer<typeof Step>
}

/** A release in which `ledger` subscribes to these events. */
export function release(...events: readonly EventName[]): System {
  const subscriptions = events.map((name) =>
    subscribe(orders[name], async ({ tx, event: { key, n } }: Delivered) => {
      await tx.query('insert into seen (key, n) values ($1, $2)', [key, n])
    }),
  )
  return system('shop', {
    services: [
      service(orders, db, { handlers: {} }),
      service(contract('ledger', {}), db, { handlers: {}, subscriptions }),
    ],
  })
}

type Name = 'orders' | 'ledger'

/** The databases of both services, and the hosts that run on them. */
export class Deployment implements AsyncDisposable {
  readonly orders: Database
  readonly ledger: Database
  readonly urls: Readonly<Record<Name, string>>
  readonly #hosts: ServiceHost[] = []
  readonly #world: World
  #consumer: ServiceHost | undefined

  constructor(urls: Readonly<Record<Name, string>>) {
    const send: Network['send'] = async (_origin, { method, headers, body }) => {
      if (this.#consumer === undefined)
        throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'the consumer is down' })
      return this.#consumer.handle({ ...incomingRequest(body ?? '', headers), method })
    }
    this.#world = {
      clock: nodeClock,
      timers: nodeTimers,
      random: nodeRandom,
      network: { send, listen: () => Promise.reject(new Error('these hosts have no ports')) },
    }
    const timing = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
    this.urls = urls
    this.orders = openDatabase(connectPostgres({ url: urls.orders }), timing)
    this.ledger = openDatabase(connectPostgres({ url: urls.ledger }), timing)
  }

  /** Creates a deployment with two empty databases. */
  static async create(): Promise<Deployment> {
    return new Deployment({ orders: await freshPostgresUrl(), ledger: await freshPostgresUrl() })
  }

  /** Starts one instance. Events go to the instance of `ledger` that was started last. */
  async start(name: Name, version: System, url = this.urls[name]): Promise<ServiceHost> {
    const declared = version.services.find((each) => each.name === name)
    assert.ok(declared)
    const host = assembleHost({
      service: declared,
      system: version,
      world: this.#world,
      connections: connectPostgres({ url }),
      migrations: [SEEN],
      resolve: (target) => `http://${target}`,
      access: 'audit', // Tests probe the hosts directly.
      onTelemetry: () => {},
    })
    this.#hosts.push(host)
    await host.start()
    if (name === 'ledger') this.#consumer = host
    return host
  }

  /** The outbox of a release, for transactions of the test. */
  outbox(version: System): OwnOutbox {
    return outboxIn(version, this.#world)
  }

  /** Commits one event as a release would. */
  async emit(version: System, name: EventName, n: number, key = 'k'): Promise<readonly string[]> {
    const { dropped } = await this.orders.transaction({ timeoutMs: 60_000 }, (tx) =>
      this.outbox(version)(tx, name, { key, n }),
    )
    return dropped
  }

  /** The numbers that `ledger` has consumed for a key, in order. */
  async seen(key = 'k'): Promise<readonly number[]> {
    const text = 'select n from seen where key = $1 order by place'
    return (await this.ledger.query<{ n: number }>(text, [key])).rows.map(({ n }) => n)
  }

  /** The number of outbox rows that match a condition. */
  async waiting(condition = 'true'): Promise<number> {
    return (await this.orders.query(`select from hf.outbox where ${condition}`)).rowCount
  }

  /** Waits until the outbox and the work queue are empty. */
  async drained(): Promise<void> {
    const text = 'select from hf.outbox union all select from hf.waiting_event'
    await eventually(async () => (await this.orders.query(text)).rowCount === 0)
  }

  /** Creates a role with the documented privileges on the migrated `orders` database, and returns its URL. */
  async restrictedRole(role: string): Promise<string> {
    await this.orders.transaction({ timeoutMs: 60_000 }, (tx) =>
      tx.script(`create role ${role} login password 'test';
        grant usage on schema hf to ${role};
        grant select, insert, update, delete on all tables in schema hf to ${role};
        grant usage, select on all sequences in schema hf to ${role}`),
    )
    return this.urls.orders.replace('//postgres:', `//${role}:`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.drain()))
    await Promise.all([this.orders.close(), this.ledger.close()])
  }
}
