/**
 * The types of the business errors that a handler or a wrapped function returns.
 */
import type { HandlerOutput, Refusals } from './contract.ts'
import type { Sendable } from '../../core/model/sendable.ts'
import type { InputOf } from '../../core/model/schema.ts'

/**
 * A declared business error, created by `refuse`. When a handler returns one, its changes are
 * rolled back and the error is stored as the response for the idempotency key.
 */
export interface Refusal<Code extends string = string> {
  readonly '~refusal': Code
  readonly data: unknown
}

/**
 * One function for each business error that the operation declares, as in `return refuse.declined({
 * reason })`.
 */
export type Refuse<R extends Refusals> = {
  readonly [K in keyof R & string]: (data: Sendable<InputOf<R[K]>>) => Refusal<K>
}

/**
 * What a command or query handler can return: the output or a declared business error.
 * The condition makes the compiler print the members of the union, so that its message names a broken rule.
 */
export type ResultOf<Op, Output = Sendable<HandlerOutput<Op>>> = Op extends unknown
  ? | Output
    | (Op extends { readonly refuses: infer R extends Refusals }
        ? Refusal<keyof R & string>
        : never)
  : never
