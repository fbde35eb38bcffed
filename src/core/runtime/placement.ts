/**
 * The interface through which the core lets work run in one of several databases. `extensions/sharding` implements it.
 * The default, for one database, is in `runtime.ts`.
 *
 * `Context` is `Runtime`. It is a parameter only to avoid an import cycle.
 */
import type { Subscription } from '../model/subscription.ts'
import type { Principal } from '../model/principal.ts'
import type { Job } from '../model/jobs/job.ts'

/** A shard key in its canonical spelling, and its bucket. */
export interface PlacedKey {
  readonly key: string
  readonly bucket: number
}

/** The placement as one database sees it. `own` is the runtime of the caller. */
export interface PlacementOf<Context> {
  /** The name of this database's shard. It is empty without shards. */
  readonly name: string
  /** The number of databases. Limits that hold for all workers are divided among them. */
  readonly databases: number
  /** True if work has buckets, even while there is only one database. */
  readonly isSharded: boolean
  /** True for the database that has what exists only once, such as declared schedules. */
  readonly isFirst: boolean
  /** Returns the runtime whose transactions are fenced for an item's bucket, and run on its owner. */
  runtimeFor(own: Context, item: { readonly bucket: number; readonly key?: string }): Context
  /** Returns the runtime for work without a shard key. */
  keylessRuntime(own: Context): Context
  /** Evaluates the shard key of an event. @throws HF_SHARD_KEY_INVALID (effect none) */
  placeEvent(
    subscription: Subscription,
    received: { readonly event: unknown; readonly principal: Principal | undefined },
    type: string,
  ): PlacedKey | undefined
  /** Throws the error of `values` if a handler without a shard key uses jobs or workflows. */
  assertHasKey(own: Context, values: InvalidValues, kind: 'jobs' | 'workflows'): void
  /** Returns the function that checks and returns the shard key of a new job, if it has one. */
  checkNewJob(
    own: Context,
    job: Job,
    principal: Principal | undefined,
    values: InvalidValues,
  ): ((input: unknown, key: string) => string) | undefined
  /** Throws the error of `values` unless `setRate` runs where the claims of the jobs with this key read the rate. */
  assertRateKeyIsHere(
    own: Context,
    job: Job,
    principal: Principal | undefined,
    key: string,
    values: InvalidValues,
  ): void
}

/** Creates the error for a wrong use of jobs or of workflows. */
export interface InvalidValues {
  readonly invalidValue: (problem: string) => Error
}
