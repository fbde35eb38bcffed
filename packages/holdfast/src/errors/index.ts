/**
 * Error codes, `HoldfastError` and assertions. Every other folder may import this one.
 */
export { assert, unreachable } from './assert.ts'
export { catalogue } from './catalog.ts'
export type { Code, Effect } from './code.ts'
export {
  type ExternalResponse,
  type Facts,
  HoldfastError,
  isHoldfastError,
  type RetryAdvice,
} from './error.ts'
export { escapeLines, escapeText } from './escape.ts'
