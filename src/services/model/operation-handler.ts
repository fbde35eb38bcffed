/**
 * The handlers of a service's commands and queries, and the contexts that they receive.
 */
import type {
  CallerOutput,
  Contract,
  HandlerInput,
  HandlerOutput,
  Refusals,
} from '../../calls/model/contract.ts'
import type { Sendable } from '../../core/model/sendable.ts'
import {
  type BasePrepareContext,
  type Handler,
  type HandlerDefinition,
  type TransactionContext,
  withPrepare,
} from '../../core/model/handler.ts'
import type { HttpResponse } from './http-response.ts'
import type { WorkflowReader } from '../../core/model/workflows/workflow-client.ts'
import type { JobReader } from '../../core/model/jobs/job-client.ts'
import type {
  StreamFeed,
  StreamReader,
} from '../../extensions/event-sourcing/declarations/stream-client.ts'
import type { ProjectionReader } from '../../extensions/event-sourcing/declarations/projection.ts'
import type { Use } from '../../core/model/dependency.ts'
import type { Logger } from '../../core/model/logger.ts'
import type {
  ByteRange,
  Download,
  EventSelection,
  PushedEvent,
  StreamedOutput,
  WorkflowWatch,
} from '../../calls/model/streamed-output.ts'
import type { UploadContext, UploadedFile } from '../../calls/model/upload.ts'
import type { PrincipalContext } from '../../core/model/principal.ts'
import type { Callable } from '../../calls/model/edge.ts'
import type { Refuse, ResultOf } from '../../calls/model/refusal.ts'

/**
 * The context of a command's or query's prepare phase: the input and `call`, but no transaction.
 */
export interface PrepareContext<Input, Tx = unknown> extends BasePrepareContext<Tx> {
  /** The input, as parsed by the operation's schema. */
  readonly input: Input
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

/**
 * The context of a compensation's prepare phase. `Original` is the command that it undoes. The
 * phase runs even if the original call failed or never arrived.
 */
export interface CompensationPrepareContext<Original, Tx = unknown> extends PrepareContext<
  HandlerInput<Original>,
  Tx
> {
  /** The output of the original call, or `undefined` if that call did not succeed. */
  readonly output: CallerOutput<Original> | undefined
}

/** The context of a compensation's transaction phase, which runs only if the original succeeded. */
export interface CompensationContext<C extends Contract, Original, Tx> extends Omit<
  CommandContext<C, Original, Tx>,
  'refuse'
> {
  /** The output of the original call, as parsed by its schema. */
  readonly output: CallerOutput<Original>
}

/** The context of a query's transaction phase. The transaction is read-only. */
export interface QueryContext<Op, Tx> {
  /** The transaction, which is read-only. */
  readonly tx: Tx
  /** Sets headers and cookies for a client of the public route. */
  readonly response: HttpResponse
  /** Reads the runs of this service's workflows. */
  readonly workflows: WorkflowReader
  /** Reads this service's jobs. */
  readonly jobs: JobReader
  /** Reads this service's streams. */
  readonly streams: StreamReader & StreamFeed
  /** Chooses the version of a projection to read. */
  readonly projections: ProjectionReader
  /** Returns one of the service's `dependencies`. */
  readonly use: Use
  /** Writes log lines that carry the trace, service, operation and caller. */
  readonly log: Logger
  /** The input, as parsed by the query's schema. */
  readonly input: HandlerInput<Op>
  /** Creates a declared business error for the handler to return. */
  readonly refuse: Op extends { readonly refuses: infer R extends Refusals } ? Refuse<R> : never
}

/** What the handler of a query returns on success. */
export type QueryOutput<Op, Tx> = Op extends { readonly output: StreamedOutput<'download'> }
  ? Download<BasePrepareContext<Tx> & { readonly range: ByteRange | undefined }>
  : Op extends { readonly output: StreamedOutput<'events'> }
    ? EventSelection<PushedEvent<Op>>
    : Sendable<HandlerOutput<Op>>

/** What the handler of a command returns on success. */
export type CommandOutput<Op> = Op extends { readonly output: StreamedOutput<'events'> }
  ? WorkflowWatch<PushedEvent<Op>>
  : Sendable<HandlerOutput<Op>>

/** Without `strictNullChecks`, `undefined` would match the name of any command. */
type IfCompensation<Op> = Op extends { readonly compensates: undefined } ? unknown : Op

type OptionalFile<Op> = Op extends { readonly '~optionalFile': true }
  ? { readonly file: UploadedFile | undefined }
  : unknown

/** The type of the handler for an operation. */
export type HandlerFor<C extends Contract, Op, Tx> = Op extends {
  readonly streaming: { readonly kind: 'raw' }
}
  ? (
      context: BasePrepareContext<Tx> & PrincipalContext<C> & { readonly request: Request },
    ) => Promise<Response> | Response
  : IfCompensation<Op> extends { readonly compensates: infer Name extends keyof C }
    ? HandlerDefinition<
        CompensationPrepareContext<C[Name], Tx> & PrincipalContext<C>,
        CompensationContext<C, C[Name], Tx>,
        void
      >
    : Op extends { readonly kind: 'command' }
      ? HandlerDefinition<
          PrepareContext<HandlerInput<Op>, Tx> & PrincipalContext<C> & OptionalFile<Op>,
          CommandContext<C, Op, Tx>,
          ResultOf<Op, CommandOutput<Op>>
        >
      : HandlerDefinition<
          PrepareContext<HandlerInput<Op>, Tx> & PrincipalContext<C>,
          QueryContext<Op, Tx> & PrincipalContext<C>,
          ResultOf<Op, QueryOutput<Op, Tx>>
        >

/** One handler for each command and query of the contract. */
export type HandlersOf<C extends Contract, Tx> = {
  readonly [K in keyof Callable<C>]: HandlerFor<C, Callable<C>[K], Tx>
}

/**
 * Creates the handler of a command with `http.upload`. `prepare` stores the files as they arrive, and
 * `run` starts only if the whole request was valid.
 *
 * An idempotency key covers the input and the files. A repeat skips `prepare` and gets the stored
 * response, or HF_IDEMPOTENCY_KEY_MISMATCH if a file differs. Concurrent repeats each run `prepare`, so
 * store every file under a new name.
 */
export function withUpload<PrepareCtx extends BasePrepareContext, Prepared, Context, Result>(
  prepare: (context: PrepareCtx & Omit<UploadContext, keyof PrepareCtx>) => Promise<Prepared>,
  run: (context: Context & { readonly prepared: Prepared }) => Promise<Result> | Result,
): Handler<PrepareCtx, Context, Result> {
  // `service` checks that the command is an upload, whose context has the files.
  return {
    ...withPrepare<PrepareCtx, Prepared, Context, Result>(
      prepare as (context: PrepareCtx) => Promise<Prepared>,
      run,
    ),
    readsFiles: true,
  }
}

/** The context of `withCalls`: that of a prepare phase, with the query's `refuse` and `response`. */
export type CallingQueryContext<PrepareCtx, Context> = PrepareCtx &
  Pick<Context, keyof Context & ('refuse' | 'response')>

/**
 * Creates the handler of a query that both reads and calls other services, in any order. It holds a
 * connection only during a `read`. Each `read` is a transaction of its own, on a server that the
 * query's `freshness` allows.
 *
 * @throws HF_DECLARATION_INVALID from `service` if the operation is a command.
 */
export function withCalls<PrepareCtx extends BasePrepareContext, Context, Result>(
  handler: (context: CallingQueryContext<PrepareCtx, Context>) => Promise<Result>,
): Handler<PrepareCtx, Context, Result> {
  return {
    isPrepareOnly: true,
    // The server adds `refuse` and `response`.
    prepare: handler as (context: PrepareCtx) => Promise<Result>,
    // `prepared` is the result of `handler`.
    run: ({ prepared }) => prepared as Result,
  }
}
