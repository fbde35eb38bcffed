/**
 * Position tokens, which name a point in the history of each database that a caller has seen.
 */
export {
  compactReceipts,
  emittedAtMs,
  formatReceiptChanges,
  inboxIdOf,
  isPlaceholder,
  hasExpired,
  isUnknownWrites,
  NO_RECEIPTS,
  PLACEHOLDER_SQL,
  unknownWrites,
  parseReceipts,
  readerSuffix,
  RECEIPT_LIFETIME_MS,
  ReceiptSet,
  toPlaceholder,
} from './receipts.ts'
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
