/**
 * Carries out a plan as a series of moves, one at a time.
 *
 * Invariants:
 *   plan-stops-at-first-failure: It stops at the first move that does not complete. The earlier moves remain, and
 *     planning again continues from there.
 *   pausing-moves-start-small: Without logical replication a move pauses its buckets for the whole copy. Such moves
 *     start with one bucket, and take more only while the pauses stay short.
 */
import type { Operator } from '../../../core/db/audit.ts'
import type { Move } from '../moves/move.ts'
import { formatBuckets } from '../routing/bucket-ranges.ts'
import type { CheckedPlan, MoveOptions, ShardOperations } from './operations.ts'
import { isUnfinished } from './operator.ts'

/** Controls and observes `applyPlan`. */
export interface ApplyOptions {
  /** The number of buckets in each move. @defaultValue it depends on the copy method */
  readonly batchSize?: number | undefined
  /** Called with each state of a move that is seen, and the number of buckets moved before it. */
  readonly onProgress?: (move: Move, bucketsMoved: number) => void
  /** No further move is started after it aborts. */
  readonly signal?: AbortSignal
}

/** Each move with logical replication scans the tables once, so small moves would be wasteful. */
const BATCH_SIZE_MAX = 128
const SHORT_PAUSE_MS = 250

/** Returns the moves that were started. The plan is done if `isComplete` is true. */
export async function applyPlan(
  operations: ShardOperations,
  plan: CheckedPlan,
  request: MoveOptions & Operator,
  { batchSize, onProgress, signal }: ApplyOptions = {},
): Promise<{ readonly isComplete: boolean; readonly moves: readonly Move[] }> {
  const moves: Move[] = []
  let moved = 0
  for (const { buckets, to, method } of plan.moves) {
    let size = batchSize ?? (method === 'logical' ? BATCH_SIZE_MAX : 1)
    for (let remaining = buckets; remaining.length > 0;) {
      if (signal?.aborted) return { isComplete: false, moves }
      const batch = formatBuckets(remaining.slice(0, size))
      const movedBefore = moved
      const started = await operations.start({ ...request, buckets: batch, to })
      const move = await followMove(operations, started, (each) => onProgress?.(each, movedBefore))
      moves.push(move)
      if (move.status !== 'completed') return { isComplete: false, moves }
      moved += move.buckets.length
      remaining = remaining.slice(size)
      if (batchSize === undefined && move.method === 'held') size = nextSize(size, move)
    }
  }
  return { isComplete: true, moves }
}

/** Reports a move's progress until it has ended, or until no process runs it. */
export async function followMove(
  operations: ShardOperations,
  started: Move,
  onProgress: (move: Move) => void,
): Promise<Move> {
  let move = started
  onProgress(move)
  while (isUnfinished(move) && move.hasMover) {
    move = await operations.watch({ id: move.id })
    onProgress(move)
  }
  return move
}

function nextSize(size: number, { pauseMs = 0 }: Move): number {
  return pauseMs < SHORT_PAUSE_MS ? Math.min(BATCH_SIZE_MAX, 2 * size) : Math.ceil(size / 2)
}
