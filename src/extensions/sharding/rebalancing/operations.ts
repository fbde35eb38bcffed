/**
 * What operators can do with the shards of a service. All arguments and results are JSON, so the
 * command line uses the same interface for the databases and for the admin API of an instance.
 */
import type { Operator } from '../../../core/db/audit.ts'
import type { Move, MoveCheck, MoveRequest } from '../moves/move.ts'
import type { Plan, PlannedMove } from './plan.ts'
import type { Measure, ShardStatus } from './status.ts'

/** Selects the load on which a status or a plan is based. */
export interface LoadQuery {
  /** @defaultValue 60,000 */
  readonly windowMs?: number | undefined
  /** @defaultValue 'operations' */
  readonly measure?: Measure | undefined
}

/** How moves are carried out. */
export type MoveOptions = Pick<MoveRequest, 'method' | 'maxPauseMs' | 'maxCatchUpMs'>

/** The goal of a plan. `buckets` has the form `0-7,12`. */
export type PlanRequest =
  | { readonly kind: 'rebalance'; readonly drain: readonly string[] }
  | { readonly kind: 'isolate'; readonly key: string; readonly to?: string | undefined }
  | { readonly kind: 'move'; readonly buckets: string; readonly to: string }

/** A plan with the result of each move's checks. */
export interface CheckedPlan extends Plan {
  readonly service: string
  readonly moves: readonly CheckedMove[]
  /** Set for the goal `isolate`. */
  readonly isolates: {
    readonly bucket: number
    readonly shard: string
    readonly isIdle: boolean
  } | null
}

/** A planned move. It can start only if it has no problems. */
export type CheckedMove = PlannedMove & Pick<MoveCheck, 'method' | 'problems' | 'warnings'>

/** Methods that start a move return at once, and the move continues in the background. */
export interface ShardOperations {
  status(query: LoadQuery): Promise<ShardStatus>
  /** Changes nothing. @throws HF_USAGE if the goal cannot be reached. */
  plan(request: PlanRequest & LoadQuery & MoveOptions): Promise<CheckedPlan>
  /** Reserves a shard for a key's bucket. Without `shard`, it ends the reservation. */
  reserve(
    request: { readonly key: string; readonly shard?: string | undefined } & Operator,
  ): Promise<{ readonly bucket: number }>
  /** @throws HF_MOVE_REFUSED */
  start(
    request: { readonly buckets: string; readonly to: string } & MoveOptions & Operator,
  ): Promise<Move>
  /** @throws HF_MOVE_UNKNOWN */
  resume(request: { readonly id: string } & Operator): Promise<Move>
  /** Returns the move that undoes it. @throws HF_MOVE_UNKNOWN, HF_MOVE_REFUSED */
  revert(request: { readonly id: string } & Operator): Promise<Move>
  /** Returns a move's state after half a second, or as soon as a move that runs here ends. */
  watch(request: { readonly id: string }): Promise<Move>
}
