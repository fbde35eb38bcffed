/**
 * The consistency levels that a query can declare (`docs/services/consistency.md`).
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import {
  type Duration,
  durationMs,
  type DurationText,
  toDurationText,
} from '../../core/base/time/duration.ts'
import type { ConsistencyLevel } from '../../core/telemetry/events.ts'

/**
 * How up to date a query's response must be.
 *
 * - `'linearizable'`: reads the primary and proves that it still is the primary. On PostgreSQL, the
 *   service's database must declare `durability: 'quorum'`.
 * - `'primary'`: reads the server that the service takes for the primary.
 * - `'read-your-writes'`: reads a replica that has everything that the caller has written or read.
 *   In a service with subscriptions or followers, it first waits for the events of the caller's commands,
 *   or else marks its response as stale (`docs/services/consistency.md`).
 * - A duration, such as `'5s'`: reads a replica that has every commit older than that.
 * - `'eventual'`: reads any replica.
 *
 * If no replica qualifies, the primary serves the query.
 */
export type Freshness = ResolvedFreshness | Duration

/** A `Freshness` as a query keeps it, with a duration as text. */
export type ResolvedFreshness =
  | 'linearizable'
  | 'primary'
  | 'read-your-writes'
  | DurationText
  | 'eventual'

/** The part of a contract that declares levels. */
interface Declarations {
  readonly '~contract': {
    readonly operations: Readonly<
      Record<string, { readonly kind: string; readonly freshness?: ResolvedFreshness }>
    >
  }
}

const NAMED_LEVELS = ['linearizable', 'primary', 'read-your-writes', 'eventual'] as const

/** Returns the kind of a declaration. */
export function levelOf(freshness: ResolvedFreshness): ConsistencyLevel {
  return NAMED_LEVELS.find((level) => level === freshness) ?? 'bounded-staleness'
}

/** Returns the bound in milliseconds, or `undefined` if the declaration is not a duration. */
export function stalenessBoundMs(freshness: ResolvedFreshness): number | undefined {
  // Every other value is a named level.
  return levelOf(freshness) === 'bounded-staleness' ? durationMs(freshness as Duration) : undefined
}

/** Returns the declarations of all queries of a contract. */
export function freshnessesOf(contract: Declarations): readonly ResolvedFreshness[] {
  return Object.values(contract['~contract'].operations).flatMap(({ freshness }) => freshness ?? [])
}

/** True if a query of the contract depends on its caller's position token. */
export function hasReadYourWrites(contract: Declarations): boolean {
  return freshnessesOf(contract).includes('read-your-writes')
}

/** @throws HF_DECLARATION_INVALID if the value is neither a level nor a positive duration. */
export function parseFreshness(declared: Freshness = 'primary'): ResolvedFreshness {
  try {
    // Every value that is not a named level is checked as a duration.
    return NAMED_LEVELS.find((level) => level === declared) ?? toDurationText(declared as Duration)
  } catch (cause) {
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `query: freshness is '${String(declared)}'`,
      fix: `Use ${NAMED_LEVELS.map((level) => `'${level}'`).join(', ')} or a positive duration such as '5s'.`,
      cause,
    })
  }
}
