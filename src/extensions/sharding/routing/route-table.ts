/**
 * The cache of which shard owns each bucket, and the requests that wait for a new owner.
 *
 * The cache is only a hint, because the fence decides. It learns from the directory and from the
 * shards themselves, so it does not depend on any one database.
 *
 * Invariants:
 *   routes-never-lose-epochs: A route is never replaced by one with a lower epoch. It is forgotten if its own shard no
 *     longer knows that epoch, because that shard was restored to an earlier time.
 *   one-poll-loop-per-shard: Each shard is polled by one loop, however many requests wait, and only while some do. A
 *     shard that does not respond does not delay the others.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Database } from '../../../core/db/database.ts'
import type { Deadline } from '../../../core/base/time/deadline.ts'
import { sleep } from '../../../core/base/world/wait.ts'
import type { World } from '../../../core/base/world/world.ts'
import { type BucketOwnership, readDirectory, type Route } from './ownership.ts'

/** A shard that the table can ask. */
export interface RouteSource {
  readonly name: string
  readonly database: Database
  readonly isAvailable: boolean
}

/** The interval between polls is a tenth of the youngest wait, within these limits. */
const POLL_MS = { min: 2, max: 100 }

const SELECT_BUCKETS = `select bucket::int, state, epoch::float8 from hf.shard_bucket
  where $1::int[] is null or bucket = any($1)`

/** The routes that one instance knows. */
export class RouteTable {
  readonly #sources: readonly RouteSource[]
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #routes = new Map<number, Route>()
  /** Each waiter belongs to a request in flight. */
  readonly #waiters = new Map<number, Set<() => void>>()
  readonly #polling = new Set<RouteSource>()
  /** Keeps a poll out of the trace of the request that started it. */
  readonly #runInOwnContext = AsyncLocalStorage.snapshot()
  #lastWaitMs = 0

  /** The first source has the directory. */
  constructor(sources: readonly RouteSource[], world: Pick<World, 'clock' | 'timers'>) {
    this.#sources = sources
    this.#world = world
  }

  get(bucket: number): Route | undefined {
    return this.#routes.get(bucket)
  }

  /** Reads the directory and every available shard. A source that fails is skipped. */
  async refresh(): Promise<void> {
    const [first] = this.#sources
    const readFirst = async (): Promise<void> => {
      if (first?.isAvailable !== true) return
      for (const route of await readDirectory(first.database)) this.#learn(route)
    }
    await Promise.allSettled([readFirst(), ...this.#sources.map((each) => this.#ask(each, null))])
  }

  /** Waits until a shard reports that it owns the bucket. Returns false at the deadline. */
  async waitForOwner(bucket: number, deadline: Deadline): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const release = (): void => resolve(true)
    const waiters = this.#waiters.get(bucket) ?? new Set()
    this.#waiters.set(bucket, waiters.add(release))
    this.#lastWaitMs = this.#world.clock.monotonicMs()
    const cancel = this.#world.timers.after(deadline.remainingMs(), () => resolve(false))
    for (const source of this.#sources) void this.#runInOwnContext(() => this.#poll(source))
    try {
      return await promise
    } finally {
      cancel()
      waiters.delete(release)
      if (waiters.size === 0) this.#waiters.delete(bucket)
    }
  }

  async #poll(source: RouteSource): Promise<void> {
    if (this.#polling.has(source)) return
    this.#polling.add(source)
    const { clock, timers } = this.#world
    while (this.#waiters.size > 0) {
      // The waiting requests report the failure when their deadlines pass.
      await this.#ask(source, [...this.#waiters.keys()]).catch(() => {})
      const waitedMs = clock.monotonicMs() - this.#lastWaitMs
      await sleep(timers, Math.min(Math.max(waitedMs / 10, POLL_MS.min), POLL_MS.max))
    }
    this.#polling.delete(source)
  }

  async #ask(source: RouteSource, buckets: readonly number[] | null): Promise<void> {
    if (!source.isAvailable) return
    // A route that is learned during the query can be newer than its result.
    const known = (buckets ?? [...this.#routes.keys()]).flatMap((each) => this.get(each) ?? [])
    const { rows } = await source.database.query<BucketOwnership>(SELECT_BUCKETS, [buckets])
    const epochs = new Map(rows.map(({ bucket, epoch }) => [bucket, epoch]))
    for (const route of known) {
      const isLost = route.shard === source.name && (epochs.get(route.bucket) ?? -1) < route.epoch
      if (isLost && this.get(route.bucket) === route) this.#routes.delete(route.bucket)
    }
    for (const { bucket, state, epoch } of rows) {
      if (state !== 'owned' || !this.#learn({ bucket, epoch, shard: source.name })) continue
      for (const release of this.#waiters.get(bucket) ?? []) release()
    }
  }

  /** Returns false if a later route is known (routes-never-lose-epochs). */
  #learn(route: Route): boolean {
    if (route.epoch < (this.#routes.get(route.bucket)?.epoch ?? 0)) return false
    this.#routes.set(route.bucket, route)
    return true
  }
}
