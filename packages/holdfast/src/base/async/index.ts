/**
 * Primitives for code that waits: wakeup signals, pauses that can be aborted, timeouts and backoff.
 */
export { exponentialBackoffMs } from './exponential-backoff.ts'
export { pause } from './pause.ts'
export { unlessAborted } from './unless-aborted.ts'
export { Wakeup } from './wakeup.ts'
export { withTimeout } from './with-timeout.ts'
export { CleanupStack } from './cleanup-stack.ts'
