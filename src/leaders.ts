/**
 * `holdfast/leaders`: work that one instance does at a time (docs/services/leaders.md).
 */
export { acceptToken } from './core/db/leases/fence.ts'
export {
  type FencedCall,
  leader,
  type Leader,
  type LeaderContext,
  type LeaderEffect,
  type LeaderOptions,
  type LeaderPrepareContext,
  type LeaderRound,
} from './extensions/leaders/declarations/leader.ts'
export type { LeaderLease } from './core/model/leader-lease.ts'
