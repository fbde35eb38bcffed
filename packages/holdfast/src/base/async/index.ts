/**
 * Primitives for code that waits: wakeup signals and pauses that can be aborted.
 */
export { pause } from './pause.ts'
export { Wakeup } from './wakeup.ts'
