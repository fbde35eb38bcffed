/**
 * The interface through which jobs, steps and subscriptions call other services. A service implements it with the
 * client pipeline (`services/context/service-calls.ts`), and the calls of any other worker fail.
 */
import type { Schema } from '../model/schema.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { TimedSignal } from '../base/world/wait.ts'

/** Stores the receipts that a call has returned. It resolves when they are durable. */
export type SaveReceipts = (receipts: readonly string[]) => Promise<unknown>

/** Identifies work that can run again. The generated idempotency keys of its calls are derived from it. */
export interface RepeatableWork {
  readonly scope: string
  readonly id: string
  /** True if a later attempt can skip the calls of an earlier one. */
  readonly isResumable?: boolean
}

/** What a workflow reads of an `EdgeOperation`. */
export interface CallableOperation {
  /** The service that provides it. */
  readonly target: string
  readonly operation: { readonly name: string; readonly input: Schema; readonly output: Schema } & (
    | { readonly kind: 'query' }
    | {
        readonly kind: 'command'
        /** True if it has an idempotency key. */
        readonly keyed: boolean
        /** `'from-caller'` if the step has to send a key. */
        readonly idempotencyKey: 'from-caller' | ((input: never) => string) | undefined
        /** How long the callee retains that key. */
        readonly retentionMs: number
        /** The name of the command that it undoes, if any. */
        readonly compensates: string | undefined
      }
  )
}

/** The call of a step `w.call`. */
export interface StepCall {
  /** An element of `Work.callable`. */
  readonly operation: CallableOperation
  /** The stored JSON of the input. It is sent as it is, whatever the current schema makes of it. */
  readonly json: () => unknown
  /** Present if the command takes its key from the caller. */
  readonly idempotencyKey: string | undefined
}

/** The outcome of a call, without the types of its operation. */
export type CallOutcome =
  | { readonly kind: 'ok'; readonly value: unknown; readonly undone?: boolean }
  | {
      readonly kind: 'refused'
      readonly refusal: { readonly code: string; readonly data: unknown }
    }
  | { readonly kind: 'failed' | 'unknown'; readonly error: HoldfastError }

/** The `call` of a handler's context. The core passes its arguments on without reading them. */
export interface UntypedCall {
  (operation: never, input: never, options?: never): Promise<unknown>
  outcome(operation: never, input: never, options?: never): Promise<CallOutcome>
}

/** Makes the calls of one worker. `abort` cancels them. */
export interface Calls {
  /** @throws HF_OVERRIDE_ACTIVE (effect none) while a pause that has rejected a call of the work is in force. */
  assertMayStart?(work: RepeatableWork): void
  /** Returns the `call` of one attempt. It throws as `assertMayStart` does. */
  bind(abort: TimedSignal, work: RepeatableWork, saveReceipts?: SaveReceipts): UntypedCall
  /** Sends the call of a step. */
  send(abort: TimedSignal, step: StepCall, saveReceipts: SaveReceipts): Promise<CallOutcome>
}

function notSent(): HoldfastError {
  return new HoldfastError('HF_DECLARATION_INVALID', {
    detail: '`call` is not available in work that `startWorker` runs',
    fix: "Use `fetch` or the vendor's SDK. For deadlines, retries and a circuit breaker, use `wrapFetch` from 'holdfast/calls'.",
  })
}

const failed = async () => ({ kind: 'failed', error: notSent() }) as const

/** The calls of a worker that is not part of a service. */
export const NO_CALLS: Calls = {
  bind: () => Object.assign(() => Promise.reject(notSent()), { outcome: failed }),
  send: failed,
}
