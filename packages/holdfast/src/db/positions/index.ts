/**
 * Position tokens, which name a point in the history of each database that a caller has seen.
 */
export { PositionSession } from './session.ts'
export {
  EMPTY_TOKEN,
  formatToken,
  includes,
  invalidTokenError,
  isPositionError,
  isSameTimeline,
  parseToken,
  type Position,
  type PositionToken,
  TOKEN_ENTRIES_MAX,
  type WalPosition,
} from './token.ts'
