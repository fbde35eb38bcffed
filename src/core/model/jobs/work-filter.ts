/**
 * How `jobs` and `workflows` select what they read or change, and what they return (ADR 0122).
 */
import type { PointInTime } from '../../base/time/point-in-time.ts'
import type { TemporalValue } from '../../base/time/temporal.ts'
import type { Duration } from '../../base/time/duration.ts'

/** A value in which any object may lack fields, and any array may lack items. */
export type PartOf<Value> = Value extends Date | TemporalValue
  ? Value
  : Value extends readonly (infer Item)[]
    ? readonly PartOf<Item>[]
    : Value extends object
      ? { readonly [Field in keyof Value]?: PartOf<Value[Field]> }
      : Value

/** How far a job or a run has come, in units of its own choice. */
export interface JobProgress {
  readonly done: number
  readonly total?: number | undefined
  /** At most 500 characters. */
  readonly message?: string | undefined
}

/** Says whose work a call is about. */
export interface TenantOption {
  /**
   * 1 to 255 characters. Tenants take turns, and each has its own jobs, keys and IDs of runs. Code that runs for a
   * tenant selects that tenant's work unless it names another. Code that runs for a principal cannot name another.
   * `null` means the work without a tenant. A call that names none is refused if only a tenant has its ID,
   * or if it inherits a tenant and only work without one has its ID.
   *
   * @defaultValue the tenant of the current principal, job or run, or else none
   */
  readonly tenant?: string | null | undefined
}

/**
 * Selects the jobs or runs that match every field. A list matches any of its values, so an empty one matches nothing.
 *
 * A change rejects an empty filter, and a field that is `undefined`. A read ignores such a field, except that
 * `tenant: undefined` means the default tenant. Only in code that runs for no tenant and no principal does a client's
 * filter without `tenant` span all tenants.
 */
export interface WorkFilter<Status, Input = unknown> extends TenantOption {
  /** At most 1,000. */
  readonly id?: string | readonly string[] | undefined
  readonly status?:
    | Status
    | 'unfinished'
    | 'finished'
    | readonly (Status | 'unfinished' | 'finished')[]
    | undefined
  /** Tells work that waits for a retry from work that waits for its first attempt. */
  readonly hasStarted?: boolean | undefined
  /** What the declaration's `key` has returned. */
  readonly key?: string | undefined
  /** Only for jobs, and not in a sharded service. The unique key of a run is its `id`. */
  readonly uniqueKey?: string | undefined
  /** At or after this time, by the database's clock. */
  readonly createdAfter?: PointInTime | undefined
  readonly createdBefore?: PointInTime | undefined
  /** At or after this time. */
  readonly endedAfter?: PointInTime | undefined
  readonly endedBefore?: PointInTime | undefined
  /** A part of the text of the last error. */
  readonly error?: string | undefined
  /** The `errorCode` of a job, or the `failure.code` of a run. */
  readonly errorCode?: string | undefined
  /** Matches an input that contains this value. It is compared with the stored JSON, before any upcaster. */
  readonly input?: PartOf<Input> | undefined
}

/** Selects one page of a list. */
export interface ListOptions {
  /** The `next` of the previous result. @defaultValue the first page */
  readonly after?: string | undefined
  /** From 1 to 1,000. @defaultValue 100 */
  readonly limit?: number | undefined
  /** How many matches precede the first page, up to 10,000. @defaultValue 0 */
  readonly offset?: number | undefined
}

/** Says how to continue a list or a count. */
export interface Continuation {
  /** Pass it as `after` to continue. It is `undefined` if nothing more matches. */
  readonly next: string | undefined
  /** True if the search has read as many rows or bytes as one call may, so that more can match from `next` on. */
  readonly stoppedEarly: boolean
}

/** One page. It can be short or empty although `next` is set, if the search has `stoppedEarly`. */
export interface WorkPage<Item> extends Continuation {
  readonly items: Item[]
}

/** The number of matches. If the count has `stoppedEarly`, add the count after `next`. */
export interface WorkCount extends Continuation {
  readonly count: number
}

/** The values of `Risk`. */
export const RISKS = ['duplicate', 'compensated', 'handled', 'canceled'] as const

/**
 * A reason for which a retry skips a job or a run, unless `allow` names it.
 *
 * - `duplicate`: the work may have taken effect, and no idempotency key would keep it from doing so again.
 * - `compensated`: a step that was undone would run again.
 * - `handled`: the application has acted on the failure, or on a result that would be replaced.
 * - `canceled`: the work was canceled, or has aborted itself.
 */
export type Risk = (typeof RISKS)[number]

/** The options of `retry`. */
export interface RepairOptions {
  /** The risks that someone has checked and accepts. @defaultValue none, also for work that is named by its ID */
  readonly allow?: readonly Risk[] | undefined
}

/** What a change has done with the jobs or runs that it has selected. */
export interface ChangeReport {
  readonly changed: number
  readonly skipped: number
  /** The first 100 that were skipped. `reason` is a sentence for a person. */
  readonly reasons: readonly {
    readonly name: string
    readonly tenant: string | undefined
    readonly id: string
    readonly reason: string
  }[]
}

/** The options of `wait`. */
export interface WaitOptions extends TenantOption {
  /** Ends the wait, and not the work. @defaultValue '60s' */
  readonly timeout?: Duration | undefined
}

/**
 * Pauses or resumes a name, or limits each worker to a number of concurrent attempts or of starts per second. The two
 * are independent. A limit that is left out stays as it is, and `null` removes one, as in `{ rate: null }`.
 */
export type WorkOverride =
  | { readonly pause: boolean }
  | { readonly concurrency?: number | null | undefined; readonly rate?: number | null | undefined }

/** What the console shows about one job or workflow. */
export interface WorkOverview<Status extends string> {
  /**
   * The retained work in each status. A count stops after about 1,000 rows. If `isCapped`, there may be more, and
   * `count` with that status returns the exact number.
   */
  readonly counts: Readonly<Record<Status, { readonly count: number; readonly isCapped: boolean }>>
  /** True if the application or an operator has paused it, for all tenants or for the tenant of the call. */
  readonly isPaused: boolean
  /** The lowest limits that such overrides set for each worker, or null. Declared limits are not included. */
  readonly limits: { readonly concurrency: number | null; readonly rate: number | null }
  /** The number of live workers that declare it. One that has crashed counts for up to 30 seconds. */
  readonly workers: number
}

/** The options of `override`. */
export interface OverrideOptions extends TenantOption {
  /** Operators see it in `holdfast overrides list`. */
  readonly reason?: string | undefined
}

/** What `eraseTenant` has erased. An event counts once for each subscriber. */
export interface TenantErasure {
  readonly jobs: number
  readonly runs: number
  readonly schedules: number
  readonly events: number
  readonly responses: number
}
