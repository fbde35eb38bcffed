/**
 * Runs the wallets on several shards in real time, with movers that a test can kill or pause.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import type { Connection, ConnectionPool } from '../../../../src/core/db/connection.ts'
import type { Database } from '../../../../src/core/db/database.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { HoldfastError } from '../../../../src/core/base/errors/error.ts'
import type { ServiceHost } from '../../../../src/services/host/host.ts'
import { assembleHost } from '../../../../src/serve/assemble-host.ts'
import { header } from '../../../../src/core/http/headers.ts'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import type {
  Move,
  Mover,
  MoveRequest,
  MoverShard,
} from '../../../../src/extensions/sharding/moves/move.ts'
import { bucketOf } from '../../../../src/extensions/sharding/routing/bucket.ts'
import {
  readDirectory,
  readOwnership,
} from '../../../../src/extensions/sharding/routing/ownership.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../../src/core/base/world/node.ts'
import type { World } from '../../../../src/core/base/world/world.ts'
import type { DatabaseEngine } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { ManualNetwork } from '../../../support/manual-world.ts'
import { AUDIT_TABLES, declareWallets, WALLET_TABLES, type WalletSystem } from './system.ts'

/** A database that the rig closes when it is disposed of. */
export type RigDatabase = ConnectionPool & AsyncDisposable & { readonly url: string | undefined }

/** Further sharded tables, and the SQL that creates them. */
export interface ExtraTables {
  readonly tables?: readonly string[]
  readonly sql?: string
  /** Replaces the declarations. */
  readonly declare?: (shards: readonly string[]) => WalletSystem
}

/**
 * Called before a mover takes a connection, with the statements that it has sent since the last
 * call. The mover waits for the result, and gets no connection if it rejects.
 */
export type Gate = (sent: string, shard: string) => Promise<void> | void

/** The error of a database that is down, or of a mover that is dead. */
export const unreachable = (): HoldfastError =>
  new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the test has cut the connection' })

/** Lets the rest of a transaction write rows that the row fence would reject. */
export const SKIP_FENCE = 'set local holdfast.skip_row_fence = on'

/** The running services. The shards are named a, b, c. The first one starts with all buckets. */
export class MoveRig implements AsyncDisposable {
  readonly declared: WalletSystem
  readonly world: World = {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
    network: new ManualNetwork(),
  }
  /** Runs around each delivery to `audit`. */
  aroundDelivery = <T>(deliver: () => Promise<T>): Promise<T> => deliver()
  /** The response that each acknowledged deposit has received, by request. */
  readonly acknowledged = new Map<string, { readonly owner: string; readonly balance: number }>()
  /** The errors that the services have reported. */
  readonly errors: unknown[] = []
  readonly #pools: ReadonlyMap<string, RigDatabase>
  readonly #auditPool: RigDatabase
  readonly #hosts: ServiceHost[] = []
  readonly #tablesSql: string
  #requests = 0

  private constructor(audit: RigDatabase, pools: readonly RigDatabase[], extra: ExtraTables) {
    this.#auditPool = audit
    this.#tablesSql = WALLET_TABLES + (extra.sql ?? '')
    this.#pools = new Map(pools.map((pool, index) => ['abc'.charAt(index), pool]))
    const names = [...this.#pools.keys()]
    this.declared = extra.declare?.(names) ?? declareWallets(names, extra.tables ?? [])
  }

  /** The running instance of the wallets. */
  get host(): ServiceHost {
    return this.#hosts.at(-1) ?? assert.fail()
  }

  /** Starts the wallets on two shards of one engine. */
  static async onEngine(engine: DatabaseEngine, extra?: ExtraTables): Promise<MoveRig> {
    const shards = [await engine.fresh('sharding'), await engine.fresh('sharding')]
    return MoveRig.open(await engine.fresh('core'), shards, extra)
  }

  static async open(
    audit: RigDatabase,
    shards: readonly RigDatabase[],
    extra: ExtraTables = {},
  ): Promise<MoveRig> {
    await using onFailure = new AsyncDisposableStack()
    const rig = onFailure.use(new MoveRig(audit, shards, extra))
    const auditHost = await rig.#start('audit', [['', audit]], AUDIT_TABLES)
    await rig.world.network.listen({ host: 'audit', port: 1 }, (request) =>
      rig.aroundDelivery(async () => auditHost.handle(request)),
    )
    const pools = [...rig.#pools]
    const tables = rig.#tablesSql
    await (await rig.#start('wallets', pools.slice(0, 1), tables)).drain()
    await rig.#start('wallets', pools, tables)
    onFailure.move()
    return rig
  }

  async #start(
    name: 'wallets' | 'audit',
    pools: readonly (readonly [string, RigDatabase])[],
    tables: string,
  ): Promise<ServiceHost> {
    const shards = new Map(pools.map(([shard, pool]) => [shard, borrow(pool)]))
    const [connections] = shards.values()
    assert.ok(connections)
    const host = assembleHost({
      service: this.declared[name],
      system: this.declared.system,
      world: this.world,
      connections,
      ...(name === 'wallets' ? { shards } : {}),
      migrations: [{ number: 1, name: 'tables', sql: tables }],
      resolve: (target) => `http://${target}:1`,
      access: 'audit',
      onTelemetry: (each) => void (each.type === 'error' && this.errors.push(each.error)),
    })
    this.#hosts.push(host)
    await host.start()
    return host
  }

  /** Replaces the instance of the wallets. */
  async restart(): Promise<void> {
    await this.host.drain()
    await this.#start('wallets', [...this.#pools], this.#tablesSql)
  }

  /** Returns a shard's database, without a fence. */
  shard(name: string): Database {
    const pool = this.#pools.get(name)
    assert.ok(pool)
    return openDatabase(borrow(pool), this.world)
  }

  /** Returns the first column of a statement's rows on a shard. */
  async column(shard: string, text: string, params: readonly unknown[] = []): Promise<unknown[]> {
    const { rows } = await this.shard(shard).query(text, params, { timeoutMs: 60_000 })
    return rows.map((row) => Object.values(row)[0])
  }

  /** Runs a statement that the row fence would reject, to damage a shard or to write during a move. */
  async force(shard: string, text: string, params: readonly unknown[] = []): Promise<void> {
    await this.shard(shard).transaction({ timeoutMs: 60_000 }, async (tx) => {
      await tx.query(SKIP_FENCE)
      await tx.query(text, params)
    })
  }

  async script(shard: string, text: string): Promise<void> {
    await this.shard(shard).transaction({ timeoutMs: 60_000 }, (tx) => tx.script(text))
  }

  /** Applies a second migration to a shard, as the next release does. */
  async migrate(shard: string, sql: string): Promise<void> {
    await migrate(this.shard(shard), [
      { number: 1, name: 'tables', sql: this.#tablesSql },
      { number: 2, name: 'next', sql },
    ])
  }

  /** Returns the shards as a mover sees them. */
  moverShards(gate: Gate = () => {}): readonly MoverShard[] {
    const sent: string[] = []
    return [...this.#pools].map(([name, pool]) => {
      const acquire = async (waitMs: number): Promise<Connection> => {
        await gate(sent.splice(0).join('\n'), name)
        return recording(await pool.acquire(waitMs), sent)
      }
      const database = openDatabase({ ...borrow(pool), acquire }, this.world)
      return { name, database, replicationUrl: pool.url }
    })
  }

  mover(gate?: Gate, clock = this.world.clock): Mover {
    const { wallets: service } = this.declared
    return createMover({ service, world: { ...this.world, clock }, shards: this.moverShards(gate) })
  }

  /** Starts a move whose pause is long enough for a loaded machine. */
  async start(request: MoveRequest): Promise<Move> {
    return this.mover().start({ maxPauseMs: 40_000, ...request })
  }

  /** Runs a move that must complete. */
  async move(request: MoveRequest): Promise<Move> {
    const move = await this.mover().run((await this.start(request)).id)
    assert.equal(move.status, 'completed', move.error)
    return move
  }

  /** Runs a move with a mover that dies when `isTime` first holds. Returns false if it never did. */
  async runAndKill(id: string, isTime: (sent: string) => boolean): Promise<boolean> {
    let isDead = false
    const mover = this.mover((sent) => {
      isDead ||= isTime(sent)
      if (isDead) throw unreachable()
    })
    await mover.run(id).catch((error: unknown) => assert.ok(isDead, String(error)))
    return isDead
  }

  bucketOf(owner: string): number {
    return bucketOf(this.declared.sharding, owner)
  }

  /** Returns the name of an owner in a bucket. */
  ownerIn(bucket: number): string {
    for (let index = 0; ; index += 1) if (this.bucketOf(`o${index}`) === bucket) return `o${index}`
  }

  /** Calls an operation, and returns its output. It repeats a request that the service has shed. */
  async call(operation: string, input: object, idempotencyKey?: string): Promise<unknown> {
    const { status, body } = await this.host.handle({
      method: 'POST',
      path: `/wallets/${operation}`,
      headers: {
        'content-type': 'application/json',
        [header.deadline]: '50000',
        ...(idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey }),
      },
      signal: new AbortController().signal,
      readBody: () => Buffer.from(JSON.stringify(input)),
    })
    const text = Buffer.from(body).toString()
    if (text.includes('HF_OVERLOADED'))
      return delay(20).then(() => this.call(operation, input, idempotencyKey))
    assert.ok(status < 300, text)
    return text === '' ? undefined : JSON.parse(text)
  }

  /** Deposits 1, and returns the request's key. */
  async deposit(owner: string): Promise<string> {
    const request = `r${(this.#requests += 1)}`
    const balance = Number(await this.call('deposit', { owner, request }, request))
    this.acknowledged.set(request, { owner, balance })
    return request
  }

  /** Repeats a deposit, as after a lost response, and checks that it gets the same response. */
  async repeat(request: string): Promise<void> {
    const { owner, balance } = this.acknowledged.get(request) ?? assert.fail(request)
    assert.equal(await this.call('deposit', { owner, request }, request), balance, 'a replay')
  }

  /** Returns the shards that own a bucket. */
  async ownersOf(bucket: number): Promise<readonly string[]> {
    const owners: string[] = []
    // Ownership moves from a to b to c in most tests, and this order cannot see it twice.
    for (const name of [...this.#pools.keys()].toReversed()) {
      const records = await readOwnership(this.shard(name))
      if (records.some((each) => each.bucket === bucket && each.state === 'owned'))
        owners.push(name)
    }
    return owners
  }

  /** The database of `audit`. */
  get audit(): Database {
    return openDatabase(borrow(this.#auditPool), this.world)
  }

  /** Returns the balances that `audit` has received for an owner, in order. */
  async received(owner: string): Promise<readonly number[]> {
    const { rows } = await this.audit.query<{ balance: number }>(
      'select balance from log where owner = $1 order by n',
      [owner],
      { timeoutMs: 60_000 },
    )
    return rows.map(({ balance }) => balance)
  }

  /** Checks that each acknowledged deposit exists once, only on its owner, and that nothing is left over. */
  async assertIntact(): Promise<void> {
    const routes = await readDirectory(this.shard('a'))
    const expected = Map.groupBy(
      this.acknowledged,
      ([, { owner }]) => routes[this.bucketOf(owner)]?.shard,
    )
    for (const name of this.#pools.keys()) {
      const requests = (expected.get(name) ?? []).map(([request]) => request).toSorted()
      const sorted = 'select request from entries order by request collate "C"'
      assert.deepEqual(await this.column(name, sorted), requests, `the entries of ${name}`)
      const owned = (await readOwnership(this.shard(name))).filter(({ state }) => state !== 'moved')
      assert.deepEqual(
        owned.map(({ bucket, state }) => `${bucket} ${state}`),
        routes.filter(({ shard }) => shard === name).map(({ bucket }) => `${bucket} owned`),
      )
      assert.deepEqual(await this.column(name, LEFTOVERS), [], `leftovers on ${name}`)
    }
  }

  /** Waits for the events of all deposits, and checks their order. */
  async assertEventsInOrder(): Promise<void> {
    const byOwner = Map.groupBy(this.acknowledged.values(), ({ owner }) => owner)
    for (const [owner, deposits] of byOwner) {
      const balances = deposits.map((_, index) => index + 1)
      await eventually(async () => (await this.received(owner)).length >= balances.length)
      assert.deepEqual(await this.received(owner), balances, `the events of ${owner}`)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const host of this.#hosts.toReversed()) await host.drain()
    for (const pool of [this.#auditPool, ...this.#pools.values()]) await pool[Symbol.asyncDispose]()
  }
}

const LEFTOVERS = `
  select slot_name::text from pg_replication_slots where database = current_database()
  union all select pubname::text from pg_publication
  union all select subname::text from pg_subscription
    where subdbid = (select oid from pg_database where datname = current_database())
  union all select 'marker' from hf.move_marker
  union all select 'held event' from hf.move_outbox
  union all select 'held waiting event' from hf.move_waiting_event
  union all select 'held key binding' from hf.move_key_binding
  union all select 'inbox row' from hf.inbox join hf.shard_bucket using (bucket) where shard_bucket.state <> 'owned'`

/** Closing the result leaves the pool open. */
function borrow(pool: RigDatabase): ConnectionPool {
  return {
    exclusive: false,
    isServer: pool.url !== undefined,
    acquire: (waitMs) => pool.acquire(waitMs),
    close: async () => {},
  }
}

/** Adds the statements of a connection to `sent` when it is released. */
function recording(connection: Connection, sent: string[]): Connection {
  const texts: string[] = []
  return new Proxy(connection, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name)
      if (typeof value !== 'function') return value
      return (...args: unknown[]): unknown => {
        if (name === 'release') sent.push(...texts)
        else texts.push(JSON.stringify(args).slice(0, 4_000))
        return value.apply(target, args)
      }
    },
  })
}

/** Deposits for the owners until it is stopped. Every fifth response is lost, and repeated later. */
export function startLoad(
  rig: MoveRig,
  owners: readonly string[],
  clients = 4,
  pauseMs = 10,
): AsyncDisposable {
  let isRunning = true
  let count = 0
  const lost: string[] = []
  const client = async (): Promise<void> => {
    for (;;) {
      count += 1
      const isLost = count % 5 === 0
      const request = await rig.deposit(owners[count % owners.length] ?? '')
      if (isLost) lost.push(request)
      const due = isRunning ? lost.splice(0, lost.length - 10) : lost.splice(0)
      for (const each of due) await rig.repeat(each)
      if (!isRunning) return
      await delay(pauseMs)
    }
  }
  const done = Promise.allSettled(Array.from({ length: clients }, client))
  return {
    async [Symbol.asyncDispose]() {
      isRunning = false
      for (const result of await done) if (result.status === 'rejected') throw result.reason
    },
  }
}
