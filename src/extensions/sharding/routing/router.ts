/**
 * Routes each transaction of a sharded service to the shard that owns its bucket.
 *
 * Routing happens per transaction, not per request. A request whose bucket moves during its prepare
 * phase therefore continues on the new owner, and no handler sees that it did.
 *
 * Invariants:
 *   bucket-transactions-are-fenced: Every transaction on a bucket is fenced (`core/db/bucket-fence.ts`), except for the
 *     key bindings that a sealed bucket holds (`key-bindings.ts`).
 *   only-fenced-transactions-are-repeated: A transaction is repeated only after the fence has rejected it, so it had no
 *     effect.
 *   seal-wait-holds-no-connection: A request waits for a sealed bucket without a connection, and at most until its
 *     deadline.
 *   scatter-covers-each-bucket-once: `scatter` gives each bucket to exactly one successful transaction, which has
 *     verified in its own snapshot that its shard owns the bucket.
 */
import type { KeyBinding, RoutingTarget, ShardRouter } from '../../../services/context/shards.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { Database, Transaction, TransactionOptions } from '../../../core/db/database.ts'
import { DatabaseView } from '../../../core/db/database-view.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import type { ShardKeyFunction } from '../../../core/model/shard-key.ts'
import type { ShardKeyContext } from '../declarations/sharding.ts'
import { LoadMeter } from '../load/load-meter.ts'
import { Deadline } from '../../../core/base/time/deadline.ts'
import type { World } from '../../../core/base/world/world.ts'
import { assertNotTruncated, bucketOf, canonicalKey } from './bucket.ts'
import { holdBinding, tryBinding, writeBinding } from './key-bindings.ts'
import { RouteTable } from './route-table.ts'
import { runOnBuckets, type ScatterWork } from './scatter.ts'
import { ShardLink } from './shard-link.ts'
import { withoutShardedTables, withoutUnshardedWrites } from './unsharded-work.ts'
import type { PlacedKey } from '../../../core/runtime/placement.ts'

/** The minimum interval between the refreshes that an unavailable shard causes. */
const REFRESH_INTERVAL_MS = 1_000

/** The part of the remaining time that a wait may use. The rest leaves time to report the error. */
const WAIT_RATIO = 0.9

/** A cut-over by a live mover usually takes less time than this. */
const LONG_WAIT_MS = 250

/** The shards of one running service. */
export class ShardSet implements ShardRouter<ServiceContext> {
  readonly sharding: Sharding
  readonly all: ShardLink[] = []
  /** Called repeatedly while a request waits for a cut-over that is slow or stalled. */
  onLongWait: () => void = () => {}
  /** The length of the shortest `varchar` column that holds the shard key. */
  keyLengthMax: number = Infinity
  readonly #world: World
  readonly #routes: RouteTable
  #unsharded: ServiceContext | undefined
  #load: LoadMeter | undefined
  #nextRefreshMs = -Infinity

  constructor(sharding: Sharding, world: World) {
    this.sharding = sharding
    this.#world = world
    this.#routes = new RouteTable(this.all, world)
  }

  /** Adds a shard, which is not used until its link is ready. Add the first shard first. */
  add(name: string, context: ServiceContext): ShardLink {
    const link = new ShardLink(name, context)
    this.all.push(link)
    return link
  }

  /** Counts this instance's routed transactions. */
  get load(): LoadMeter {
    return (this.#load ??= new LoadMeter(this.#first().database, this.#world))
  }

  get unsharded(): ServiceContext {
    const { context } = this.#first()
    return (this.#unsharded ??= {
      ...context,
      database: withoutShardedTables(context.database, this.sharding),
    })
  }

  place(shardBy: ShardKeyFunction, context: ShardKeyContext, of: string): PlacedKey {
    let value: unknown
    try {
      // The function was declared for this entry point's context.
      value = shardBy(context as never)
    } catch (cause) {
      const detail = `the shard key of ${of} is missing: shardBy threw`
      throw new HoldfastError('HF_SHARD_KEY_INVALID', { detail, cause })
    }
    const key = canonicalKey(this.sharding.keyType, value, `the shard key of ${of}`)
    assertNotTruncated(key, this.keyLengthMax, `the shard key of ${of}`)
    return { key, bucket: bucketOf(this.sharding, key) }
  }

  contextFor(target: RoutingTarget): ServiceContext {
    const { bucket } = target
    const owner = (): ServiceContext => (this.#linkOf(bucket) ?? this.#first()).context
    const base = owner()
    const database = new DatabaseView(
      () => owner().database,
      (options, work) => this.#runOnOwner(target, options, work),
    )
    const wake: ServiceContext['wake'] = (edges) => owner().wake(edges)
    return { ...base, bucket, database, wake }
  }

  async bindKey(binding: KeyBinding, timeoutMs: number): Promise<number> {
    const deadline = Deadline.in(this.#world.clock, timeoutMs)
    const link = this.#linkOf(binding.home)
    const bound =
      link &&
      (await this.#use(link, binding.home, (shard) => tryBinding(shard, binding, timeoutMs)))
    if (bound !== undefined) return bound
    return this.#runOnOwner(
      { bucket: binding.home, isUnmetered: true },
      { timeoutMs: deadline.remainingMs() },
      (tx) => writeBinding(tx, binding),
      (tx) => holdBinding(tx, binding),
    )
  }

  async scatter<T>(options: TransactionOptions, work: ScatterWork<T>): Promise<readonly T[]> {
    const deadline = Deadline.in(this.#world.clock, options.timeoutMs)
    const read = async (buckets: readonly number[]): Promise<readonly T[]> => {
      const groups = Map.groupBy(buckets, (bucket) => this.#linkOf(bucket))
      const reads = [...groups].map(async ([link, group]) => {
        const [any = 0] = group
        const result = await this.#use(link, any, (database) =>
          runOnBuckets(database, { ...options, timeoutMs: deadline.remainingMs() }, work, {
            sharding: this.sharding,
            buckets: group,
          }),
        )
        if ('value' in result) return [result.value]
        await Promise.all(result.missing.map((bucket) => this.#waitForOwner(bucket, deadline)))
        return read(group)
      })
      return (await Promise.all(reads)).flat()
    }
    return read(Array.from({ length: this.sharding.buckets }, (_, bucket) => bucket))
  }

  routeOf(bucket: number): string | undefined {
    return this.#routes.get(bucket)?.shard
  }

  /** Updates the cache from the databases that respond. */
  async loadRoutes(): Promise<void> {
    await this.#routes.refresh()
  }

  async refresh(): Promise<void> {
    await this.#routes.refresh()
    for (const { context, isAvailable } of this.all) if (isAvailable) context.wake()
  }

  /** If the fence rejects `work`, `whileSealed` can return a result instead of waiting for an owner. */
  async #runOnOwner<T>(
    { bucket, key, isUnmetered }: RoutingTarget,
    options: TransactionOptions,
    work: (tx: Transaction) => Promise<T>,
    whileSealed?: (tx: Transaction) => Promise<T | undefined>,
  ): Promise<T> {
    const checked = options.readOnly === true ? work : withoutUnshardedWrites(this.sharding, work)
    const deadline = Deadline.in(this.#world.clock, options.timeoutMs)
    for (let { timeoutMs } = options; ; timeoutMs = deadline.remainingMs()) {
      const link = this.#linkOf(bucket)
      // A bucket has no route if the instance started during its cut-over, with the directory down.
      if (this.routeOf(bucket) !== undefined || this.all.some((each) => !each.isAvailable)) {
        const startedMs = this.#world.clock.monotonicMs()
        let shard = isUnmetered === true ? undefined : link?.name
        try {
          return await this.#use(link, bucket, (database) =>
            database.transaction({ ...options, timeoutMs, bucket }, checked),
          )
        } catch (error) {
          if (!isHoldfastError(error, 'HF_DB_WRONG_SHARD')) throw error
          shard = undefined
        } finally {
          const durationMs = this.#world.clock.monotonicMs() - startedMs
          if (shard !== undefined) this.load.record({ shard, bucket, key, durationMs })
        }
      }
      if (whileSealed !== undefined && link !== undefined) {
        const result = await this.#use(link, bucket, (database) =>
          database.transaction({ timeoutMs: deadline.remainingMs() }, whileSealed),
        )
        if (result !== undefined) return result
      }
      await this.#waitForOwner(bucket, deadline)
    }
  }

  async #use<T>(
    link: ShardLink | undefined,
    bucket: number,
    run: (database: Database) => Promise<T>,
  ): Promise<T> {
    if (link?.isAvailable !== true) {
      this.#refreshSoon()
      const name = this.routeOf(bucket)
      const state = link === undefined ? 'not configured in this instance' : 'unavailable'
      throw new HoldfastError('HF_DB_UNREACHABLE', {
        detail:
          name === undefined
            ? `no available shard owns bucket ${bucket}`
            : `the shard '${name}', which has bucket ${bucket}, is ${state}`,
      })
    }
    try {
      return await run(link.database)
    } catch (error) {
      if (isHoldfastError(error, 'HF_DB_UNREACHABLE') || isHoldfastError(error, 'HF_DB_TIMEOUT')) {
        link.suspect()
        this.#refreshSoon()
      }
      throw error
    }
  }

  async #waitForOwner(bucket: number, deadline: Deadline): Promise<void> {
    const limit = Deadline.in(this.#world.clock, deadline.remainingMs() * WAIT_RATIO)
    while (!limit.hasPassed()) {
      if (await this.#routes.waitForOwner(bucket, limit.within(LONG_WAIT_MS))) return
      this.onLongWait()
      // Only the directory can tell that the bucket has gone to a shard that this instance lacks.
      this.#refreshSoon()
      if (this.routeOf(bucket) !== undefined && this.#linkOf(bucket) === undefined) return
    }
    throw new HoldfastError('HF_DB_WRONG_SHARD', {
      detail: `bucket ${bucket} is being moved, and no shard accepted it before the deadline`,
      retryAfterMs: 1_000,
    })
  }

  /** The bucket may have left a shard that can no longer say so. */
  #refreshSoon(): void {
    const nowMs = this.#world.clock.monotonicMs()
    if (nowMs < this.#nextRefreshMs) return
    this.#nextRefreshMs = nowMs + REFRESH_INTERVAL_MS
    void this.#routes.refresh()
  }

  #linkOf(bucket: number): ShardLink | undefined {
    const name = this.routeOf(bucket)
    return this.all.find((each) => each.name === name)
  }

  #first(): ShardLink {
    assert(this.all[0] !== undefined, 'a sharded service has a shard')
    return this.all[0]
  }
}
