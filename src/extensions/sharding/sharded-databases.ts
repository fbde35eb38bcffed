/**
 * The databases of a running sharded service, one per shard.
 *
 * Invariants:
 *   shards-serve-after-verification: A shard serves nothing before it has been migrated and verified
 *     (nothing-is-served-before-activation in `services/host/host.ts`).
 *   one-usable-shard-suffices: A service starts if at least one shard can be used. The unreachable ones are tried again
 *     in the background. Any other failure of a shard prevents the start.
 *   disputed-ownership-prevents-start: A service does not start while the reachable shards disagree about the owner of
 *     a bucket.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { MigrateResult } from '../../core/schema/migrate.ts'
import { checkDatabase, type Health, type Phase, serveHealth } from '../../services/host/health.ts'
import type {
  CreateServiceWorker,
  ServiceWorker,
  ServiceDatabases,
} from '../../services/host/service-databases.ts'
import type { HostOptions } from '../../services/host/host-options.ts'
import { findShardNamesProblem } from './declarations/sharding.ts'
import type { Sharding } from './declarations/sharding-options.ts'
import { BackgroundLoop, type StepResult } from '../../core/runtime/background/background-loop.ts'
import { combineShardSnapshots } from './combine-shards.ts'
import { compareOwners, ownerError } from './moves/restored-owners.ts'
import { createCutOverRecovery } from './moves/stalled-cut-overs.ts'
import { findReadable, OwnerCheck } from './owner-check.ts'
import { ShardOperator } from './rebalancing/operator.ts'
import { joinShards } from './routing/membership.ts'
import { readKeyLengthMax, recordShardedTables } from './routing/table-check.ts'
import type { ShardLink } from './routing/shard-link.ts'
import { ShardSet } from './routing/router.ts'
import { combineShardHealth } from './shard-health.ts'
import { placementOn } from './routing/placement.ts'
import type { DatabasesSnapshot } from '../../services/metrics/snapshot.ts'

const RETRY_MS = 1_000

/** A late shard can wait minutes for a migration, which must not delay a shutdown. */
const RETRY_ABANDON_MS = 1_000

/** The failures of a shard that do not prevent the start (one-usable-shard-suffices). */
const OUTAGE = /^HF_DB_(UNREACHABLE|TIMEOUT|NO_QUORUM|COMMIT_UNKNOWN)$/

interface Member {
  readonly worker: ServiceWorker
  readonly link: ShardLink
  readonly ownerCheck: OwnerCheck
  migrated?: MigrateResult
}

/** Prepares, starts and inspects the shards of one service. */
export class ShardedDatabases implements ServiceDatabases {
  readonly all: readonly ServiceWorker[]
  readonly first: ServiceWorker
  readonly router: ShardSet
  readonly #options: HostOptions
  readonly #members: readonly Member[]
  /** Prepares the shards that were unreachable at the start (one-usable-shard-suffices). */
  readonly #retries: BackgroundLoop
  #operator: ShardOperator | undefined

  /** @throws HF_CONFIG_INVALID (effect none) if `shards` does not fit the service. */
  constructor(options: HostOptions, sharding: Sharding, createWorker: CreateServiceWorker) {
    const { world, connections } = options
    assertShardPools(options)
    const shards = new ShardSet(sharding, world)
    const pools = options.shards ?? new Map([[sharding.shards[0] ?? '', connections]])
    shards.onLongWait = createCutOverRecovery(shards.all, world, (error) =>
      this.#retries.report(error),
    )
    this.#options = options
    this.router = shards
    this.#members = [...pools].map(([shard, pool]) => {
      const worker = createWorker(pool, { shards, shard, placement: placementOn(shards, shard) })
      const link = shards.add(shard, worker.runtime)
      return { worker, link, ownerCheck: new OwnerCheck(link, shards.all) }
    })
    this.all = this.#members.map(({ worker }) => worker)
    assert(this.all[0] !== undefined, 'a service has a database')
    this.first = this.all[0]
    this.#retries = new BackgroundLoop(this.first.runtime, {
      name: 'shards',
      step: () => this.#retry(),
      abandonMs: RETRY_ABANDON_MS,
    })
  }

  /** Runs the moves that are requested through the admin API. */
  get operator(): ShardOperator {
    const { router } = this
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

  createHealth(phase: () => Phase): Health {
    const checks = this.#members.map(({ worker, link }) => {
      const { database, world } = worker.runtime
      const ownPhase = (): Phase => (link.isReady || phase() !== 'ready' ? phase() : 'starting')
      return [link.name, checkDatabase(database, world, ownPhase, worker.relayHealth)] as const
    })
    return serveHealth(combineShardHealth(new Map(checks)), phase)
  }

  async prepare(): Promise<MigrateResult> {
    const outages = await this.#prepareShards()
    const migrated = this.#members.find(({ link }) => link.isReady)?.migrated
    if (migrated === undefined) throw outages[0]
    await this.#verifyOwners()
    for (const error of outages) this.#retries.report(error)
    return migrated
  }

  start(): void {
    for (const member of this.#members) if (member.link.isReady) startMember(member)
    if (!this.#members.every(({ link }) => link.isReady)) this.#retries.start(RETRY_MS)
  }

  async stopLoops(): Promise<void> {
    await Promise.all([this.#retries.stop(), this.operator.stop()])
    await Promise.all(
      this.#members.flatMap(({ worker, ownerCheck }) => [worker.stopLoops(), ownerCheck.stop()]),
    )
  }

  async close(): Promise<void> {
    await this.router.load.stop()
    for (const { link } of this.#members) link.stop()
    await Promise.all(this.all.map((each) => each.close()))
  }

  async inspect(phase: Phase): Promise<DatabasesSnapshot> {
    const { load } = this.router
    const inspected = this.#members.map(async ({ worker, link }) => ({
      name: link.name,
      load: load.rateOf(link.name),
      snapshot: await worker.inspect(phase),
    }))
    return combineShardSnapshots(await Promise.all(inspected))
  }

  /**
   * See `disputed-ownership-prevents-start`. If a shard fails meanwhile, `OwnerCheck` makes the comparison later
   * (one-usable-shard-suffices).
   */
  async #verifyOwners(): Promise<void> {
    try {
      const findings = await compareOwners(await findReadable(this.router.all))
      const mismatch = ownerError(this.#options.service.name, findings, { isClosed: false })
      if (mismatch !== undefined) throw mismatch
    } catch (error) {
      if (!isHoldfastError(error) || !OUTAGE.test(error.code)) throw error
    }
  }

  async #retry(): Promise<StepResult> {
    const waiting = this.#members.filter(({ link }) => !link.isReady)
    try {
      await this.#prepareShards()
    } finally {
      for (const member of waiting)
        if (member.link.isReady && !this.#retries.isStopping) startMember(member)
    }
    return waiting.every(({ link }) => link.isReady) ? 'done' : RETRY_MS
  }

  /** Makes the reachable shards ready, and returns the errors of the others. */
  async #prepareShards(): Promise<readonly unknown[]> {
    const shards = this.router
    const { service, world } = this.#options
    const outages: unknown[] = []
    const migrations = this.#members.map(async (member) => {
      if (member.link.isReady) return member.link.isAvailable ? [member] : []
      try {
        member.migrated = await member.worker.migrate()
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
    for (const { worker, link } of reachable) {
      if (link.isReady || !usable.includes(link.name)) continue
      await recordShardedTables(link.database, shards.sharding)
      const keyLengthMax = await readKeyLengthMax(link.database, shards.sharding)
      shards.keyLengthMax = Math.min(shards.keyLengthMax, keyLengthMax)
      await worker.activate()
      link.isReady = true
    }
    await shards.loadRoutes()
    return outages
  }
}

function startMember({ worker, link, ownerCheck }: Member): void {
  worker.start()
  if (link.database.isServer === true) ownerCheck.start()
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

function findPoolProblem({ shards, connections, replicas }: HostOptions): string | undefined {
  if ((replicas?.size ?? 0) > 0)
    return 'a sharded service reads only from its primaries. Remove its replicas'
  if (shards === undefined) return undefined
  const pools = [...shards.values()]
  if (pools[0] !== connections) return 'the first pool in `shards` must be `connections`'
  if (new Set(pools).size < pools.length) return 'each shard needs its own database'
  return findShardNamesProblem([...shards.keys()])
}
