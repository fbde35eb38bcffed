/**
 * `holdfast/leaders`: work that one instance does at a time (docs/build/leaders.md).
 */
export { acceptToken } from './db/leases/index.ts'
export {
  leader,
  type FencedCall,
  type Leader,
  type LeaderContext,
  type LeaderEffect,
  type LeaderLease,
  type LeaderOptions,
  type LeaderPrepareContext,
  type LeaderRound,
} from './model/index.ts'
