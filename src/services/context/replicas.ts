/**
 * The interface through which a service reaches its read replicas. `extensions/replicas` implements it.
 */
import type { Deadline } from '../../core/base/time/deadline.ts'
import type { Transaction } from '../../core/db/database.ts'
import type { PositionSession } from '../../calls/positions/session.ts'
import type { ResolvedFreshness } from '../../calls/model/freshness.ts'
import type { ReplicaSnapshot } from '../../extensions/replicas/declarations/replica-snapshot.ts'

/** One execution of a query. */
export interface ReadRequest<T> {
  /** Such as `orders.get`. */
  readonly operation: string
  readonly freshness: ResolvedFreshness
  readonly session: PositionSession
  readonly deadline: Deadline
  readonly traceId: string
  /** Runs the handler in a transaction on a replica. The primary may run it again afterward. */
  readonly run: (tx: Transaction) => Promise<T>
  /** Runs the handler on the primary. */
  readonly runOnPrimary: () => Promise<T>
}

/** Decides where each query of one service runs. */
export interface ReplicaRouter {
  /** Checks the replicas, after the migrations. @throws HF_CONFIG_INVALID, HF_DB_* */
  start(): Promise<void>
  close(): Promise<void>
  /** Returns the state of each replica. It never rejects. */
  inspect(): Promise<readonly ReplicaSnapshot[]>
  /** Runs work on the primary, and advances the session past everything that it wrote or read. */
  track<T>(session: PositionSession, work: () => Promise<T>): Promise<T>
  /** Runs a query where its level allows. @throws HF_POSITION_*, HF_OVERLOADED and its own errors */
  read<T>(request: ReadRequest<T>): Promise<T>
}
