/**
 * Live moves of buckets between shards (docs/operate/shard-moves.md).
 *
 * Start with `steps.ts`. `ownership-transfer.ts` has the cut-over, and `participant.ts` its fence.
 */
export type { Move, MoveCheck, Mover, MoveRequest, MoverOptions, MoverShard } from './move.ts'
export { listMoves } from './move-store.ts'
export { createMover } from './mover.ts'
export {
  closeOutdatedCopies,
  compareOwners,
  ownerError,
  type ReadableShards,
} from './restored-owners.ts'
export { createCutOverRecovery } from './stalled-cut-overs.ts'
