/**
 * The types of handlers and of the contexts that they receive.
 *
 * A handler has an optional prepare phase, which may call other services and holds no transaction,
 * and a transaction phase (`run`), which is one local transaction and cannot use the network.
 *
 * The members that work only in a service are declared beside their types, with `declare module`: `call` and `push` in
 * `calls/model`, and `streams` and `projections` by their extension (ADR 0137).
 *
 * Invariants:
 *   no-calls-inside-transactions: `run` has no `call` and `prepare` has no `tx`, so a network call inside a transaction
 *     does not compile. Inside the `read` of a prepare phase, `call` fails at run time.
 */
import type { AttemptEnding } from './attempt-ending.ts'
import type { Delay } from '../base/time/delay.ts'
import type { EmitPayload, Event, EventGroup, NamedOperation, OfKind } from './event.ts'
import type { Use } from './dependency.ts'
import type { JobWaiter, JobWriter } from './jobs/job-client.ts'
import type { Logger } from './logger.ts'
import type { PrincipalContext } from './principal.ts'
import type { WorkflowWaiter, WorkflowWriter } from './workflows/workflow-client.ts'

/** One function for each event that the contract declares, as in `emit.placed(order)`. */
export type Emit<C extends EventGroup> = {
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
export interface EmitOptions {
  /** A delay from the commit, or a point in time by the database's clock. A time in the past means immediately. */
  readonly delay: Delay
}

/** The options of `emit(event, payload)`. */
export interface EventOptions extends Partial<EmitOptions> {
  /**
   * The tenant, of 1 to 255 characters. Tenants take turns when events are late, and the work that a handler starts
   * inherits it. The events of a service take theirs from the principal.
   *
   * @defaultValue the tenant of the current job, run or event
   */
  readonly tenant?: string | undefined
}

/**
 * Emits an event by its declaration, as in `emit(orders.placed, order)`. In a worker, the transaction fails with
 * HF_EVENT_NO_SUBSCRIPTION (effect none) if the event has no subscriber.
 */
export type EmitDeclared = <E extends NamedOperation<Event>>(
  event: E,
  payload: NoInfer<EmitPayload<E>>,
  options?: EventOptions,
) => void

/** The context that every prepare phase receives. It has no transaction. */
export interface BasePrepareContext<Tx = unknown> {
  /** Reads and awaits the runs of this service's workflows. */
  readonly workflows: WorkflowWaiter
  /** Reads this service's jobs. */
  readonly jobs: JobWaiter
  /** Returns one of the service's `dependencies`. */
  readonly use: Use
  /** Writes log lines that carry the trace, service, operation and caller. */
  readonly log: Logger
  /**
   * Runs `work` in a read-only transaction on the service's database, within the handler's
   * deadline. The data can change before the transaction phase begins, so check there whatever must
   * still be true. `work` runs again after a serialization failure.
   *
   * @throws HF_HANDLER_FAILED if `work` writes, locks rows or uses `call`; HF_DB_* if the database
   *   fails (effect none).
   * @example
   * const { rows } = await read((tx) => tx.query('select id from charge where order_id = $1', [id]))
   */
  readonly read: <T>(work: (tx: Tx) => T | PromiseLike<T>) => Promise<T>
  /** Aborts when the result is no longer needed. */
  readonly signal: AbortSignal
}

/** The context that every handler with a read-write transaction receives. */
export interface TransactionContext<C extends EventGroup, Tx> extends PrincipalContext<C> {
  /** The transaction. It commits when the handler returns, unless it returns a business error. */
  readonly tx: Tx
  /** Emits this service's events, or in a worker any event. They are delivered only if the transaction commits. */
  readonly emit: Emit<C> & EmitDeclared
  /** Starts, reads and cancels the runs of this service's workflows in the transaction, and sends them events. */
  readonly workflows: WorkflowWriter
  /** Enqueues, reads and cancels this service's jobs in the transaction. */
  readonly jobs: JobWriter
  /** Returns one of the service's `dependencies`. */
  readonly use: Use
  /** Writes log lines that carry the trace, service, operation and caller. */
  readonly log: Logger
}

/** A handler: an optional prepare phase that calls other services, and a transaction phase. */
export interface Handler<PrepareCtx, Context, Result> {
  readonly prepare: ((context: PrepareCtx) => Promise<unknown>) | undefined
  readonly run: (context: Context & { readonly prepared: unknown }) => Promise<Result> | Result
  /** Present if the handler is declared with `withUpload`. */
  readonly readsFiles?: true
  /** True if the handler is declared with `withCalls`. The result of `prepare` is its result. */
  readonly isPrepareOnly?: boolean
  /** Present if the handler is declared with `scatterGather`. Its rows become `prepared`. */
  readonly scatter?: {
    readonly maxRowsPerShard: number
    readonly read: (context: never) => Promise<readonly unknown[]>
  }
}

/** A handler as you write it: a plain function, or the result of `withPrepare` or `withCalls`. */
export type HandlerDefinition<PrepareCtx, Context, Result> =
  | ((context: Context) => Promise<Result> | Result)
  | Handler<PrepareCtx, Context, Result>

/**
 * Creates a handler that calls other services before its transaction starts. The result of
 * `prepare` is passed to `run` as `prepared`.
 *
 * `prepare` is skipped if the idempotency key already has a stored response. It can run again after
 * a crash, so it must call only queries and commands that have an idempotency key.
 */
export function withPrepare<PrepareCtx extends BasePrepareContext, Prepared, Context, Result>(
  prepare: (context: PrepareCtx) => Promise<Prepared | AttemptEnding>,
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
