/**
 * The four outcomes of a call. Success and failure are not enough, because a caller needs to know
 * whether a failed call took effect.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { CallerOutput, RefusalOf } from './contract.ts'

/**
 * The outcome of a call.
 *
 * - `ok`: the call succeeded, and `value` is its output.
 * - `refused`: the service returned a declared business error, which is final.
 * - `failed`: the call definitely had no effect.
 * - `unknown`: the call may or may not have taken effect.
 */
export type Outcome<Op> =
  | {
      readonly kind: 'ok'
      readonly value: CallerOutput<Op>
      readonly degraded: boolean
      /** Only for a compensation: true if this attempt or an earlier one undid a successful call. */
      readonly undone?: boolean
    }
  | {
      readonly kind: 'refused'
      readonly refusal: RefusalOf<Op>
      /** Present if the service decided from stale data or a fallback. */
      readonly degraded?: true
    }
  | { readonly kind: 'failed'; readonly error: HoldfastError }
  | { readonly kind: 'unknown'; readonly error: HoldfastError }
