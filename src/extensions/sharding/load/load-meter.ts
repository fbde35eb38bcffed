/**
 * The load meter counts one instance's operations by bucket and key, and stores a sample every few
 * seconds, so that the load of all instances can be added up.
 *
 * Invariants:
 *   load-meter-memory-is-bounded: Its memory is bounded by the number of buckets and `KEYS_TRACKED`.
 *   recording-load-never-fails: Recording never waits and never fails. A sample that cannot be stored is dropped.
 *   idle-meter-runs-no-statement: Without operations it runs no statements, except one that deletes the last samples
 *     when they expire, because they contain keys.
 *   sampled-keys-stay-in-database: Keys are written only to the service's own database, and never to telemetry or logs.
 */
import type { Database } from '../../../core/db/database.ts'
import type { World } from '../../../core/base/world/world.ts'
import type { ShardRate } from '../declarations/shard-rate.ts'
import { FrequentKeys } from './frequent-keys.ts'
import { deleteExpiredLoad, LOAD_RETENTION_MS, SAMPLE_MS, writeLoad } from './load-store.ts'

/** One routed transaction. */
export interface Operation {
  readonly shard: string
  readonly bucket: number
  /** Unset if only the bucket is known. */
  readonly key: string | undefined
  readonly durationMs: number
}

interface Counts {
  operations: number
  busyMs: number
}

interface Sample {
  readonly startedMs: number
  readonly buckets: Map<number, Counts>
  readonly shards: Map<string, Counts>
  readonly keys: FrequentKeys
}

/** A key's count is too low by at most 0.4% of all operations. */
const KEYS_TRACKED = 256
const KEYS_STORED = 20
const KEY_CHARS_MAX = 256
const RATE_WINDOW_MS = 60_000

/** Measures the load of one instance of a sharded service. */
export class LoadMeter {
  readonly #database: Database
  readonly #world: Pick<World, 'clock' | 'timers'>
  #sample: Sample | undefined
  #recent: readonly Pick<Sample, 'startedMs' | 'shards'>[] = []
  #cancelTimer: (() => void) | undefined
  #writing: Promise<void> = Promise.resolve()
  #isStopped = false

  /** `database` is the service's first shard. */
  constructor(database: Database, world: Pick<World, 'clock' | 'timers'>) {
    this.#database = database
    this.#world = world
  }

  record({ shard, bucket, key, durationMs }: Operation): void {
    if (this.#isStopped) return
    const sample = (this.#sample ??= this.#startSample())
    count(sample.buckets, bucket, durationMs)
    count(sample.shards, shard, durationMs)
    if (key !== undefined) sample.keys.add(key.slice(0, KEY_CHARS_MAX), bucket)
  }

  rateOf(shard: string): ShardRate {
    const counts = [...this.#recentSamples(), ...(this.#sample ? [this.#sample] : [])].flatMap(
      ({ shards }) => shards.get(shard) ?? [],
    )
    const perMs = (field: keyof Counts): number =>
      counts.reduce((total, each) => total + each[field], 0) / RATE_WINDOW_MS
    return { operationsPerSecond: 1_000 * perMs('operations'), concurrency: perMs('busyMs') }
  }

  /** Stores the current sample now. It never rejects. */
  async flush(): Promise<void> {
    const sample = this.#sample
    if (sample === undefined) return this.#writing
    const { startedMs, shards } = sample
    this.#sample = undefined
    this.#recent = [...this.#recentSamples(), { startedMs, shards }]
    // The margin covers the time that the write takes.
    this.#setTimer(LOAD_RETENTION_MS + 2 * SAMPLE_MS, () => {
      this.#writing = deleteExpiredLoad(this.#database).catch(() => undefined)
    })
    // Health checks and requests already report a database that is down.
    const written = writeLoad(this.#database, {
      durationMs: this.#world.clock.monotonicMs() - startedMs,
      buckets: Array.from(sample.buckets, ([bucket, counts]) => ({ bucket, ...counts })),
      keys: sample.keys.top(KEYS_STORED).map((each) => ({ ...each, key: toStorable(each.key) })),
    }).catch(() => undefined)
    this.#writing = this.#writing.then(async () => written)
    return this.#writing
  }

  /** Stores the last sample. Call it before the database is closed. */
  async stop(): Promise<void> {
    this.#isStopped = true
    const flushed = this.flush()
    this.#cancelTimer?.()
    await flushed
  }

  #startSample(): Sample {
    this.#setTimer(SAMPLE_MS, () => void this.flush())
    const startedMs = this.#world.clock.monotonicMs()
    return {
      startedMs,
      buckets: new Map(),
      shards: new Map(),
      keys: new FrequentKeys(KEYS_TRACKED),
    }
  }

  #recentSamples(): readonly Pick<Sample, 'startedMs' | 'shards'>[] {
    const sinceMs = this.#world.clock.monotonicMs() - RATE_WINDOW_MS
    return this.#recent.filter(({ startedMs }) => startedMs >= sinceMs)
  }

  #setTimer(delayMs: number, run: () => void): void {
    this.#cancelTimer?.()
    this.#cancelTimer = this.#world.timers.after(delayMs, run)
  }
}

function count<Key>(counts: Map<Key, Counts>, key: Key, busyMs: number): void {
  const found = counts.get(key)
  if (found === undefined) return void counts.set(key, { operations: 1, busyMs })
  found.operations += 1
  found.busyMs += busyMs
}

/** PostgreSQL rejects these characters, and one hostile key must not hide the whole sample. */
function toStorable(key: string): string {
  return key.toWellFormed().replaceAll('\0', '\uFFFD')
}
