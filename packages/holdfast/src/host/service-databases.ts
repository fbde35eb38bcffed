/**
 * The databases of a running service: one, or one per shard.
 *
 * Invariants:
 *   D1. A shard serves nothing before it has been migrated and verified (H1 in `host.ts`).
 *   D2. A service starts if at least one shard can be used. The unreachable ones are tried again in
 *       the background. Any other failure of a shard prevents the start.
 */
import type { MigrateResult } from '../db/index.ts'
import { assert, HoldfastError, isHoldfastError } from '../base/errors/index.ts'
import { Wakeup } from '../base/async/index.ts'
import { combineShardSnapshots, type ServiceSnapshot } from './metrics/index.ts'
import { findShardNamesProblem, type Use } from '../model/index.ts'
import { ShardOperator } from '../features/sharding/rebalancing/index.ts'
import type { Server } from '../rpc/index.ts'
import { createCutOverRecovery } from '../features/sharding/moves/index.ts'
import { joinShards, type ShardLink, ShardSet } from '../features/sharding/routing/index.ts'
import { DatabaseHost } from './database-host.ts'
import type { HostOptions } from './host-options.ts'

const RETRY_MS = 1_000

/** The failures of a shard that do not prevent the start (D2). */
const OUTAGE = /^HF_DB_(UNREACHABLE|TIMEOUT|NO_QUORUM|COMMIT_UNKNOWN)$/

interface Member {
  readonly host: DatabaseHost
  readonly link: ShardLink
  migrated?: MigrateResult
}

/** Prepares, starts and inspects the databases of one service. */
export class ServiceDatabases {
  readonly all: readonly DatabaseHost[]
  readonly first: DatabaseHost
  readonly #options: HostOptions
  readonly #shards: ShardSet | undefined
  readonly #members: readonly Member[] = []
  readonly #stopped = new Wakeup()
  #operator: ShardOperator | undefined
  #isStopping = false
  #retrying: Promise<void> | undefined

  /** @throws HF_CONFIG_INVALID (effect none) if `shards` does not fit the service. */
  constructor(options: HostOptions, use: Use) {
    const { service, world, connections } = options
    const { sharding } = service.db
    assertShardPools(options)
    this.#options = options
    if (sharding === undefined) this.all = [new DatabaseHost(options, connections, { use })]
    else {
      const shards = new ShardSet(sharding, world)
      const pools = options.shards ?? new Map([[sharding.shards[0] ?? '', connections]])
      shards.onLongWait = createCutOverRecovery(shards.all, world, (error) => this.#report(error))
      this.#shards = shards
      this.#members = [...pools].map(([shard, pool]) => {
        const host = new DatabaseHost(options, pool, { use, shards, shard })
        return { host, link: shards.add(shard, host.context) }
      })
      this.all = this.#members.map(({ host }) => host)
    }
    assert(this.all[0] !== undefined, 'a service has a database')
    this.first = this.all[0]
  }

  /** Runs the moves that are requested through the admin API. Unset if the service is not sharded. */
  get operator(): ShardOperator | undefined {
    const router = this.#shards
    if (router === undefined) return undefined
    const { service, world, replicationUrlOf } = this.#options
    return (this.#operator ??= new ShardOperator({
      service,
      world,
      shards: router.all.map(({ name, database }) => ({
        name,
        database,
        replicationUrl: replicationUrlOf?.(name),
      })),
      onMoved: async () => router.refresh(),
    }))
  }

  /** Runs the steps of a start that use the databases. Returns the migrations of one of them. */
  async prepare(): Promise<MigrateResult> {
    if (this.#shards === undefined) {
      const migrated = await this.first.migrate()
      await this.first.activate()
      return migrated
    }
    const outages = await this.#prepareShards(this.#shards)
    const migrated = this.#members.find(({ link }) => link.isReady)?.migrated
    if (migrated === undefined) throw outages[0]
    for (const error of outages) this.#report(error)
    return migrated
  }

  /** Starts the relays and the workers. */
  start(): void {
    if (this.#shards === undefined) return this.first.start()
    for (const { host, link } of this.#members) if (link.isReady) host.start()
    this.#retrying = this.#retry(this.#shards)
  }

  async stopWorkers(): Promise<void> {
    this.#isStopping = true
    this.#stopped.signal()
    await Promise.all([this.#retrying, this.operator?.stop()])
    await Promise.all(this.all.map((each) => each.stopWorkers()))
  }

  async close(): Promise<void> {
    await this.#shards?.load.stop()
    for (const { link } of this.#members) link.stop()
    await this.first.context.replicas?.close()
    await Promise.all(this.all.map(({ context }) => context.database.close()))
  }

  /** Returns false for a shard that has not been prepared. */
  isPrepared(host: DatabaseHost): boolean {
    return this.#members.find((each) => each.host === host)?.link.isReady ?? true
  }

  async inspect(server: Server): Promise<ServiceSnapshot> {
    if (this.#shards === undefined) return this.first.inspector.inspect(server)
    const { load } = this.#shards
    const inspected = this.#members.map(async ({ host, link }) => ({
      name: link.name,
      load: load.rateOf(link.name),
      snapshot: await host.inspector.inspect(server),
    }))
    return combineShardSnapshots(await Promise.all(inspected))
  }

  async #retry(shards: ShardSet): Promise<void> {
    while (this.#members.some(({ link }) => !link.isReady)) {
      await this.#stopped.wait(this.#options.world.timers, RETRY_MS)
      if (this.#isStopping) return
      const waiting = this.#members.filter(({ link }) => !link.isReady)
      await this.#prepareShards(shards).catch((error: unknown) => this.#report(error))
      for (const { host, link } of waiting) if (link.isReady && !this.#isStopping) host.start()
    }
  }

  /** Makes the reachable shards ready, and returns the errors of the others. */
  async #prepareShards(shards: ShardSet): Promise<readonly unknown[]> {
    const { service, world } = this.#options
    const outages: unknown[] = []
    const migrations = this.#members.map(async (member) => {
      if (member.link.isReady) return member.link.isAvailable ? [member] : []
      try {
        member.migrated = await member.host.migrate()
        return [member]
      } catch (error) {
        if (!isHoldfastError(error) || !OUTAGE.test(error.code)) throw error
        outages.push(inShard(member.link.name, error))
        return []
      }
    })
    await Promise.allSettled(migrations)
    const reachable = (await Promise.all(migrations)).flat()
    if (reachable.every(({ link }) => link.isReady)) return outages
    const names = shards.all.map(({ name }) => name)
    const setup = { service: service.name, sharding: shards.sharding, names }
    const usable = await joinShards(
      { ...setup, reachable: reachable.map(({ link }) => link) },
      world,
    )
    for (const { host, link } of reachable) {
      if (link.isReady || !usable.includes(link.name)) continue
      await host.activate()
      link.isReady = true
    }
    await shards.loadRoutes()
    return outages
  }

  #report(error: unknown): void {
    const { service, onTelemetry } = this.first.context
    const code = isHoldfastError(error) ? error.code : undefined
    onTelemetry({
      type: 'error',
      service: service.name,
      operation: 'shards',
      code,
      error,
      traceId: undefined,
    })
  }
}

function inShard(name: string, cause: HoldfastError): HoldfastError {
  return new HoldfastError(cause.code, { detail: `shard '${name}': ${cause.detail}`, cause })
}

function assertShardPools(options: HostOptions): void {
  const problem = findPoolProblem(options)
  if (problem === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `service '${options.service.name}': ${problem}`,
  })
}

function findPoolProblem({
  service,
  shards,
  connections,
  replicas,
}: HostOptions): string | undefined {
  if (service.db.sharding !== undefined && (replicas?.size ?? 0) > 0)
    return 'a sharded service reads only from its primaries. Remove its replicas'
  if (shards === undefined) return undefined
  if (service.db.sharding === undefined)
    return '`shards` needs a database that is declared with sharded()'
  const pools = [...shards.values()]
  if (pools[0] !== connections) return 'the first pool in `shards` must be `connections`'
  if (new Set(pools).size < pools.length) return 'each shard needs its own database'
  return findShardNamesProblem([...shards.keys()])
}
