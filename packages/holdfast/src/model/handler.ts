/**
 * The types of handlers and of the contexts that they receive.
 *
 * A handler has an optional prepare phase, which may call other services and holds no transaction,
 * and a transaction phase (`run`), which is one local transaction and cannot use the network.
 *
 * Invariants:
 *   S1. `run` has no `call` and `prepare` has no `tx`, so a network call inside a transaction does
 *       not compile.
 */
import type { Duration } from '../time/index.ts'
import type {
  HandlerOutput,
  CallerOutput,
  Contract,
  HandlerInput,
  CallerInput,
  OfKind,
  EmitPayload,
  Refusals,
} from './contract.ts'
import type { Callable, EdgeOperation } from './edge.ts'
import type { HttpResponse } from './http-response.ts'
import type { Outcome } from './outcome.ts'
import type { AnyPrincipal, PrincipalContext } from './principal.ts'
import type { InputOf } from './schema.ts'
import type { Sendable } from './sendable.ts'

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

/** One function for each event that the contract declares, as in `emit.placed(order)`. */
export type Emit<C extends Contract> = {
  readonly [K in keyof OfKind<C, 'event'>]: (
    payload: EmitPayload<OfKind<C, 'event'>[K]>,
    options?: EmitOptions,
  ) => void
}

/**
 * Schedules an event for later delivery. By default an event is delivered immediately. A scheduled
 * event joins the order of its ordering key when it becomes due, so it does not block events that
 * are emitted in the meantime.
 */
export type EmitOptions =
  | {
      /** The delay before delivery, measured from the commit by the database's clock. */
      readonly delay: Duration
    }
  | {
      /**
       * The time of delivery by the database's clock, at most 366 days ahead. A time in the past
       * means immediately.
       */
      readonly at: Date
    }

/**
 * Calls an operation of another service over a declared edge, and returns its output. It throws
 * `Refused` for a business error and `HoldfastError` for any other failure. `call.outcome` returns
 * an `Outcome` instead and never throws.
 */
export interface Call {
  <Op>(
    operation: EdgeOperation<Op>,
    input: CallerInput<Op>,
    options?: CallOptions,
  ): Promise<CallerOutput<Op>>
  outcome<Op>(
    operation: EdgeOperation<Op>,
    input: CallerInput<Op>,
    options?: CallOptions,
  ): Promise<Outcome<Op>>
}

/** The options of a single call. */
export interface CallOptions {
  /**
   * The idempotency key, for a command that is declared with `idempotencyKey: 'from-caller'`.
   *
   * @defaultValue a generated key. In the prepare phase of a subscription or of a command with an
   *   idempotency key, the generated key is the same each time the handler runs, so the call
   *   receives the same response.
   */
  readonly idempotencyKey?: string
  /** Cancels the call when it aborts. Typically this is the signal of the request being handled. */
  readonly signal?: AbortSignal | undefined
  /**
   * The user that the call is made for, such as a customer ID. Under overload, all calls for one
   * user are admitted or rejected together, including the calls that they cause. The users who are
   * rejected first change every hour. The value itself is not sent.
   */
  readonly user?: string
  /**
   * The principal that the call acts for. It is sent only if the callee's contract declares one,
   * and never to an external service.
   *
   * @defaultValue the principal of the current handler
   */
  readonly principal?: AnyPrincipal
}

/** The context that every prepare phase receives. It has no transaction. */
export interface BasePrepareContext {
  readonly call: Call
  /** Aborts when the result is no longer needed. */
  readonly signal: AbortSignal
}

/**
 * The context of a command's or query's prepare phase: the input and `call`, but no transaction.
 */
export interface PrepareContext<Input> extends BasePrepareContext {
  readonly input: Input
}

/** The context that every handler with a read-write transaction receives. */
export interface TransactionContext<C extends Contract, Tx> extends PrincipalContext<C> {
  /** The transaction. It commits when the handler returns, unless it returns a business error. */
  readonly tx: Tx
  /** Emits this service's events. They are delivered only if the transaction commits. */
  readonly emit: Emit<C>
}

/** The context of a command's transaction phase. */
export interface CommandContext<C extends Contract, Op, Tx> extends TransactionContext<C, Tx> {
  /** The input, as parsed by the command's schema. */
  readonly input: HandlerInput<Op>
  /** Sets headers and cookies for a client of the public route. */
  readonly response: HttpResponse
  /** Creates a declared business error for the handler to return. */
  readonly refuse: Op extends { readonly refuses: infer R extends Refusals } ? Refuse<R> : never
  /** The idempotency key, or `undefined` if the command has none. */
  readonly idempotencyKey: string | undefined
}

/** The context of a query's transaction phase. The transaction is read-only. */
export interface QueryContext<Op, Tx> {
  readonly tx: Tx
  /** Sets headers and cookies for a client of the public route. */
  readonly response: HttpResponse
  readonly input: HandlerInput<Op>
  readonly refuse: Op extends { readonly refuses: infer R extends Refusals } ? Refuse<R> : never
}

/** A handler: an optional prepare phase that calls other services, and a transaction phase. */
export interface Handler<PrepareCtx, Context, Result> {
  readonly prepare: ((context: PrepareCtx) => Promise<unknown>) | undefined
  readonly run: (context: Context & { readonly prepared: unknown }) => Promise<Result> | Result
}

/** A handler as you write it: a plain function, or `withPrepare(prepare, run)`. */
export type HandlerDefinition<PrepareCtx, Context, Result> =
  | ((context: Context) => Promise<Result> | Result)
  | Handler<PrepareCtx, Context, Result>

/** What a command or query handler can return: the output or a declared business error. */
export type ResultOf<Op, Output = Sendable<HandlerOutput<Op>>> =
  | Output
  | (Op extends { readonly refuses: infer R extends Refusals } ? Refusal<keyof R & string> : never)

/** The type of the handler for an operation. */
export type HandlerFor<C extends Contract, Op, Tx> = Op extends { readonly kind: 'command' }
  ? HandlerDefinition<
      PrepareContext<HandlerInput<Op>> & PrincipalContext<C>,
      CommandContext<C, Op, Tx>,
      ResultOf<Op>
    >
  : HandlerDefinition<
      PrepareContext<HandlerInput<Op>> & PrincipalContext<C>,
      QueryContext<Op, Tx> & PrincipalContext<C>,
      ResultOf<Op>
    >

/** One handler for each command and query of the contract. */
export type HandlersOf<C extends Contract, Tx> = {
  readonly [K in keyof Callable<C>]: HandlerFor<C, Callable<C>[K], Tx>
}

/**
 * Creates a handler that calls other services before its transaction starts. The result of
 * `prepare` is passed to `run` as `prepared`.
 *
 * `prepare` is skipped if the idempotency key already has a stored response. It can run again after
 * a crash, so it must call only queries and commands that have an idempotency key.
 */
export function withPrepare<PrepareCtx extends BasePrepareContext, Prepared, Context, Result>(
  prepare: (context: PrepareCtx) => Promise<Prepared>,
  run: (context: Context & { readonly prepared: Prepared }) => Promise<Result> | Result,
): Handler<PrepareCtx, Context, Result> {
  // `run` only ever receives the result of this `prepare`.
  return { prepare, run: run as Handler<PrepareCtx, Context, Result>['run'] }
}

/** Converts a plain function to a handler without a prepare phase. */
export function toHandler<PrepareCtx, Context, Result>(
  definition: HandlerDefinition<PrepareCtx, Context, Result>,
): Handler<PrepareCtx, Context, Result> {
  return typeof definition === 'function' ? { prepare: undefined, run: definition } : definition
}
