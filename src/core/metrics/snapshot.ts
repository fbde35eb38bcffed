/**
 * The state of one worker at one moment, as plain JSON. The metrics and the console
 * both read it.
 */
import type { PoolUsage } from '../db/connection.ts'
import type { OperatorOverride } from '../runtime/active-overrides.ts'
import type { JobCounts } from './measure-jobs.ts'

/** The state of one running worker. */
export interface WorkerSnapshot {
  /** The name of the worker, which is `worker` unless it belongs to a service. */
  readonly service: string
  readonly phase: 'starting' | 'ready' | 'draining' | 'stopped'
  /** The operator overrides that this instance enforces. Unset if there are none. */
  readonly overrides?: readonly (OperatorOverride & { readonly hasMatched: boolean })[]
  /** Unset if the connection pool does not report its usage. */
  readonly pool?: PoolUsage
  /** The leases that this instance holds, such as `relay:orders>ledger:0`. */
  readonly heldLeases: readonly string[]
  /**
   * Unset if the worker is not ready or its database did not respond in time. All instances report
   * the same database, so use one instance's value and not the sum.
   */
  readonly database?: WorkSnapshot
}

/** The state of the work in a database. It can be up to 10 seconds old. */
export interface WorkSnapshot {
  /**
   * One entry for each declared event edge and event, in both directions. On an incoming edge it
   * describes the events that a broker delivered and the service has stored for a retry.
   */
  readonly outbox: readonly OutboxSnapshot[]
  /** One entry for each declared or stored name, which is `workflow:NAME` for runs. Unset if there is none. */
  readonly jobs?: readonly JobCounts[]
  /** The due work that no live worker declares, by the name of its job or its edge. Unset if there is none. */
  readonly orphaned?: readonly { readonly name: string; readonly count: number }[]
  /** The unexpired leases of all instances, at most 1,000. */
  readonly leases: readonly LeaseSnapshot[]
}

/** The undelivered events of one type on one edge. From 10,000 on, a count is a lower bound. */
export interface OutboxSnapshot {
  /** Such as `orders>ledger`. */
  readonly edge: string
  /** Such as `orders.placed`. */
  readonly event: string
  /** The events that are due or being retried, without dead letters. */
  readonly pending: number
  /** How long the oldest pending event has been due, or 0 if there is none. */
  readonly lagMs: number
  readonly deadLetters: number
  /** Set if the subscription has a lag objective. Dead letters can be overdue too. */
  readonly overdue?: { readonly objective: string; readonly events: number }
}

/** A lease that some instance holds. */
export interface LeaseSnapshot {
  readonly name: string
  readonly holder: string
  /** The fencing token, in decimal. */
  readonly token: string
  readonly expiresInMs: number
}
