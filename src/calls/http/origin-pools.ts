/**
 * A bounded cache of connection pools, one per origin.
 *
 * With service discovery, each instance is a separate origin. A process that runs for months sees
 * thousands of them, although only a few exist at a time. When the cache is full, a new origin
 * evicts an idle pool, which can be reopened if it is needed again.
 *
 * Invariants:
 *   origin-pools-are-bounded: At most `ORIGINS_MAX` pools are cached.
 *   busy-pools-are-never-evicted: A pool with calls in flight is never evicted. If all pools are busy, a call to a new
 *     origin is rejected.
 */

/**
 * The maximum number of origins in use at once. Services are declared statically, so more would
 * indicate a leak.
 */
const ORIGINS_MAX = 256

/** The connections to one origin. */
export interface OriginPool {
  /** True while no call is in flight. */
  readonly isIdle: boolean
  close(): Promise<void>
}

/** The connection pools of one client. */
export class OriginPools<Pool extends OriginPool> {
  readonly #createPool: (origin: string) => Pool | string
  /** Ordered from oldest to newest. */
  readonly #pools = new Map<string, Pool>()

  /** `createPool` returns a new pool, or a message that explains why it cannot create one. */
  constructor(createPool: (origin: string) => Pool | string) {
    this.#createPool = createPool
  }

  /** Returns the pool for an origin, or a message that explains why none is available. */
  get(origin: string): Pool | string {
    return this.#pools.get(origin) ?? this.#open(origin)
  }

  /** Closes all pools, including those with calls in flight. */
  async close(): Promise<void> {
    const pools = [...this.#pools.values()]
    this.#pools.clear()
    await Promise.all(pools.map(async (pool) => pool.close()))
  }

  #open(origin: string): Pool | string {
    if (this.#pools.size >= ORIGINS_MAX && !this.#evictIdlePool())
      return `calls are in flight to ${ORIGINS_MAX} other origins, which is the limit`
    const pool = this.#createPool(origin)
    if (typeof pool !== 'string') this.#pools.set(origin, pool)
    return pool
  }

  #evictIdlePool(): boolean {
    for (const [origin, pool] of this.#pools) {
      if (!pool.isIdle) continue
      this.#pools.delete(origin)
      // An idle pool has no calls to wait for.
      void pool.close()
      return true
    }
    return false
  }
}
