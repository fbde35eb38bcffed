/**
 * Runs the sharded `carts` service on PostgreSQL databases that a test can inspect, move buckets
 * between, and take down.
 */
import assert from 'node:assert/strict'
import type { Call, Service } from 'holdfast/services'
import { createClient } from '../../../../src/calls/client/client.ts'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../../src/core/base/world/node.ts'
import type { ConnectionPool } from '../../../../src/core/db/connection.ts'
import type { Database } from '../../../../src/core/db/database.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { HoldfastError } from '../../../../src/core/base/errors/error.ts'
import { readConfig } from '../../../../src/services/config/config.ts'
import { runSystem } from '../../../../src/services/host/run-system.ts'
import type { ServiceHost } from '../../../../src/services/host/host.ts'
import { bucketOf } from '../../../../src/extensions/sharding/routing/bucket.ts'
import { bucketTablesOf } from '../../../../src/extensions/sharding/routing/bucket-tables.ts'
import {
  prepareUnassignedRows,
  syncUnassignedInbox,
} from '../../../../src/extensions/sharding/routing/unassigned.ts'
import {
  publishRoutes,
  readOwnership,
  writeOwnership,
} from '../../../../src/extensions/sharding/routing/ownership.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { assembleHost } from '../../../../src/serve/assemble-host.ts'
import { eventually } from '../../../support/eventually.ts'
import type { Template } from '../../../support/migrated-templates.ts'
import { cartsService, database, shop } from './carts/system.ts'

/** A running instance of the service. */
export interface Instance {
  readonly call: Call
  readonly host: ServiceHost
  drain(): Promise<void>
}

/** Returns a customer whose bucket is `bucket`. Even buckets begin on shard a, and odd ones on b. */
export function customerIn(bucket: number): string {
  const names = Array.from({ length: 200 }, (_, n) => `customer-${n}`)
  return names.find((name) => bucketOf(database.sharding, name) === bucket) ?? assert.fail()
}

/** The databases a, b and c, and the instances that run on them. */
export class Rig implements AsyncDisposable {
  /** The databases that refuse new statements. */
  readonly down = new Set<string>()
  readonly #urls: ReadonlyMap<string, string>
  readonly #network = httpNetwork()
  readonly #world = nodeWorld(this.#network)
  readonly #databases = new Map<string, Database>()
  readonly #instances = new Set<Instance>()

  private constructor(urls: ReadonlyMap<string, string>) {
    this.#urls = urls
  }

  static async create(
    names: readonly string[] = ['a', 'b'],
    template: Template = 'sharding',
  ): Promise<Rig> {
    const urls = new Map<string, string>()
    for (const name of names) urls.set(name, await freshPostgresUrl(template))
    return new Rig(urls)
  }

  url(name: string): string {
    return this.#urls.get(name) ?? assert.fail(`no database ${name}`)
  }

  database(name: string): Database {
    const opened =
      this.#databases.get(name) ??
      openDatabase(connectPostgres({ url: this.url(name) }), this.#world)
    this.#databases.set(name, opened)
    return opened
  }

  /** `shards` maps each shard to the database that it is configured with. */
  async start(
    shards: Readonly<Record<string, string>> = { a: 'a', b: 'b' },
    service: Service = cartsService,
  ): Promise<Instance> {
    const system = { ...shop, services: [service] }
    const list = service.db.sharding && Object.keys(shards).join(',')
    const hosts: ServiceHost[] = []
    const running = await runSystem({
      createHost: assembleHost,
      system,
      world: this.#world,
      config: readConfig(
        { PORT: '0', HOLDFAST_INTERNAL_HOST: '127.0.0.1', HOLDFAST_SHARDS_CARTS: list },
        system,
      ),
      connect: async (_service, shard = 'a') => this.#connect(shards[shard] ?? shard),
      onTelemetry: () => {},
      onHostStarted: (host) => hosts.push(host),
      lookup: () => assert.fail('no discovery is configured'),
    })
    const resolve = (): string => running.services[0]?.origin ?? ''
    const instance: Instance = {
      call: createClient({ world: this.#world, name: 'tester', resolve }),
      host: hosts[0] ?? assert.fail(),
      drain: async () => {
        if (this.#instances.delete(instance)) await running.drain()
      },
    }
    this.#instances.add(instance)
    return instance
  }

  /** Returns the notes that one database stores for a customer, whichever shard owns them. */
  async stored(name: string, customer: string): Promise<string[]> {
    const text = 'select note from entry where customer = $1 order by note'
    const { rows } = await this.database(name).query<{ note: string }>(text, [customer])
    return rows.map(({ note }) => note)
  }

  async waitForNotes(name: string, customer: string, notes: readonly string[]): Promise<void> {
    const isDone = async (): Promise<boolean> =>
      (await this.stored(name, customer)).length >= notes.length
    await eventually(isDone, `${notes.join()} on shard ${name}`)
    assert.deepEqual(await this.stored(name, customer), notes)
  }

  /**
   * Moves a bucket by hand, and leaves all its rows on the source, as they are before a cleanup.
   * `whileSealed` runs during the cut-over.
   */
  async move(
    bucket: number,
    from: string,
    to: string,
    whileSealed?: () => Promise<void>,
  ): Promise<void> {
    const [source, target] = [this.database(from), this.database(to)]
    const timeout = { timeoutMs: 30_000 }
    await prepareUnassignedRows({ service: cartsService, database: source }, target)
    const { epoch = 0 } = (await readOwnership(source)).find((each) => each.bucket === bucket) ?? {}
    await source.transaction(timeout, (tx) =>
      writeOwnership(tx, [{ bucket, state: 'sealed', epoch }]),
    )
    await syncUnassignedInbox(source, target)
    await whileSealed?.()
    const copies = bucketTablesOf(database.sharding).map(async (table) => {
      const select = `select coalesce(json_agg(t), '[]')::text as json from ${table.name} t where ${table.bucket} = $1`
      const { rows } = await source.query<{ json: string }>(select, [bucket])
      const insert = `insert into ${table.name} select * from json_populate_recordset(null::${table.name}, $1::text::json)`
      await target.transaction(timeout, async (tx) => {
        await tx.query('set local holdfast.skip_row_fence = on')
        await tx.query(insert, [rows[0]?.json])
      })
    })
    await Promise.all(copies)
    await target.query(`select setval('hf.seq', 1000 + (select last_value from hf.seq))`)
    await target.transaction(timeout, (tx) =>
      writeOwnership(tx, [{ bucket, state: 'owned', epoch: epoch + 1 }]),
    )
    await source.transaction(timeout, (tx) =>
      writeOwnership(tx, [{ bucket, state: 'moved', epoch }]),
    )
    await publishRoutes(this.database('a'), [{ bucket, shard: to, epoch: epoch + 1 }])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.down.clear()
    await Promise.all([...this.#instances].map((each) => each.drain()))
    await Promise.all([...this.#databases.values()].map((each) => each.close()))
    await this.#network.close()
  }

  #connect(name: string): ConnectionPool {
    const pool = connectPostgres({ url: this.url(name), poolSize: 4 })
    return {
      exclusive: false,
      isServer: true,
      acquire: async (waitMs) => {
        if (this.down.has(name))
          throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'it is down' })
        return pool.acquire(waitMs)
      },
      close: () => pool.close(),
    }
  }
}
