/**
 * Runs a handler in one transaction, at most once per idempotency key or event ID. Calls and events share it.
 */
export {
  cancelIn,
  type Emitted,
  onceIn,
  type OnceResult,
  type Outbox,
  outboxOf,
} from './external-transaction.ts'
export { fingerprint } from './fingerprint.ts'
export {
  type Answer,
  type Effect,
  once,
  onceForEvents,
  repliedBefore,
} from './idempotent-transaction.ts'
export type { Claim, Executor } from './inbox.ts'
