/**
 * Types shared by the stages of the client pipeline: the state of an edge, the context of a call,
 * and its result.
 */
import type { Code } from '../../core/base/errors/code.ts'
import { HoldfastError, type HoldfastErrorOptions } from '../../core/base/errors/error.ts'
import type { CallOptions } from '../model/call.ts'
import type { Criticality } from '../../core/model/criticality.ts'
import type { EdgeOperation } from '../model/edge.ts'
import type { Principal } from '../../core/model/principal.ts'
import type { TelemetryListener } from '../../core/telemetry/events.ts'
import type { PublicClient } from '../../core/telemetry/context.ts'
import type { Span, Tracer } from '../../core/telemetry/tracer.ts'
import type { Trace } from '../../core/telemetry/trace-context.ts'
import {
  type ActiveOverride,
  NO_OVERRIDES,
  type OperatorOverrides,
} from '../../core/runtime/active-overrides.ts'
import type { BreakerPermit, CircuitBreaker } from '../policy/circuit-breaker.ts'
import type { Endpoint } from '../policy/balancer.ts'
import type { Hedge } from '../policy/hedge.ts'
import type { LatencyEwma } from '../policy/latency-ewma.ts'
import type { OutcomeClass } from '../../core/http/status.ts'
import type { RandomSource } from '../../core/base/async/jitter.ts'
import type {
  Abort,
  OutgoingRequest,
  WireResponse,
  WorkflowAttempt,
} from '../../core/base/world/network.ts'
import type { TimedSignal } from '../../core/base/world/wait.ts'
import type { World } from '../../core/base/world/world.ts'
import type { BreakerRegistry } from './breaker-registry.ts'
import type { CallPositions } from './positions.ts'
import type { Upstream } from './upstream.ts'
import { classifyFailure } from './classify-outcome.ts'
import type { Degradation } from '../protocol/degraded.ts'
import type { PositionToken } from '../positions/token.ts'
import type { ExternalCredentials } from '../model/external-credentials.ts'

/**
 * Returns the origin (`http://host:port`) of a callee's only instance, or the origins of all its
 * instances.
 */
export type Resolve = (target: string) => string | readonly string[]

/** The calling side of an edge: a service, or a standalone program. */
export interface Caller {
  /**
   * True if calls act for the principal of the current context. Only a service's calls do, because
   * they are bound to their handler. A shared client could run in another user's context.
   */
  readonly inheritsPrincipal?: boolean
  /** The position token of calls that are not made for a request. @defaultValue an empty one */
  readonly initialToken?: PositionToken
  readonly name: string
  readonly world: World
  /** Finds the endpoints of a callee. Throws HF_CALL_NOT_SENT if the callee is unknown. */
  readonly resolve: Resolve
  /** Called when a callee could not be reached. */
  readonly unreachable?: (target: string) => void
  /** Receives telemetry events. Without a listener, no events are created. */
  readonly onTelemetry?: TelemetryListener | undefined
  /** @defaultValue none, so that trace context is only propagated */
  readonly tracer?: Tracer | undefined
  /** Returns true if the caller may use this operation of this edge. */
  readonly declares: (reference: EdgeOperation) => boolean
  /**
   * Returns true if the callee is an external service, which is called through its own HTTP routes.
   */
  readonly isExternal: (target: string) => boolean
  /** True if the operations are functions in this process, so that values are not serialized. */
  readonly isInProcess?: boolean
  /** The credentials for each external service, by service name. @defaultValue none */
  readonly credentials?: Credentials | undefined
  /** @defaultValue none, because only a service has operators */
  readonly overrides?: OperatorOverrides | undefined
}

/**
 * The state of one operation of one edge for one caller. It is created once and reused for every
 * call.
 */
export interface EdgeRuntime {
  readonly caller: Caller
  readonly reference: EdgeOperation
  /** The name used in errors and telemetry, such as `orders>payments.authorize`. */
  readonly name: string
  /**
   * True if the contract makes retries safe, as for a query or a command with an idempotency key.
   */
  readonly isIdempotent: boolean
  /** The names of the edge and of the operation, either of which an override can have. */
  readonly overrideTargets: readonly string[]
  readonly random: RandomSource
  /**
   * The state that all operations of the edge share: the retry budget, the bulkhead and the
   * endpoints.
   */
  readonly upstream: Upstream
  readonly breakers: BreakerRegistry | undefined
  readonly hedge: Hedge | undefined
  /**
   * The moving average of the operation's latency, over the attempts that returned an output or a
   * business error.
   */
  readonly latency: LatencyEwma
}

/** The values that are fixed when a call starts and are shared by all its attempts. */
export interface CallInit {
  readonly input: unknown
  readonly options: CallOptions
  /**
   * Aborts when the result is no longer needed, because the caller canceled or another attempt won.
   */
  readonly abort: Abort | undefined
  /** The trace context of the first attempt. Its span ID is the call ID. */
  readonly trace: Trace
  /** The span of the whole call, if the caller has a tracer. */
  readonly span?: Span | undefined
  readonly beganMs: number
  /** The deadline of the call, on the monotonic clock. */
  readonly untilMs: number
  readonly criticality: Criticality
  /** The priority among calls of the same criticality, if the call is made for a known user. */
  readonly userPriority: number | undefined
  /**
   * The public client that the call is made for. `hasShortDeadline` is true only if that client's
   * deadline limits this call.
   */
  readonly client: PublicClient | undefined
  /** The principal to pass on. It is unset if the callee must not receive one. */
  readonly principal?: Principal | undefined
  /** The tenant or user that the call is made for, even if the callee does not learn it. */
  readonly account?: string | undefined
  readonly workflowAttempt?: WorkflowAttempt | undefined
  /** Unset if the callee is not a Holdfast service. */
  readonly positions?: CallPositions | undefined
  /** Those that were in force when the call started. */
  readonly overrides?: readonly ActiveOverride[]
}

/** A request with the signal that aborts it when its attempt times out. */
export interface AbortableRequest extends OutgoingRequest {
  readonly abort: TimedSignal
}

/** The method, path and body of a request. */
export interface EncodedRequest {
  readonly method: string
  readonly path: string
  /** The headers that come from the input, and the content type if it is not JSON. */
  readonly headers?: Readonly<Record<string, string>>
  /** The body, or `undefined` if the request has none. */
  readonly body: string | undefined
}

/** What the redirects of one attempt mean for its result. */
export interface Redirects {
  /** True if a command received a 301, 302 or 303 (redirected-command-may-have-run in `external/redirect.ts`). */
  readonly mayHaveActed: boolean
  /** Why the last response, a redirect, was not followed. */
  readonly notFollowed?: string
}

/**
 * The mutable state of one call, in which stages store their results and the resources that they
 * must release. Each attempt after the first gets its own context.
 */
export class CallContext implements CallInit {
  /** The caller's value, until the `input` stage replaces it with a copy of what is sent. */
  input: unknown
  readonly options: CallOptions
  readonly abort: Abort | undefined
  readonly trace: Trace
  readonly span: Span | undefined
  readonly beganMs: number
  readonly untilMs: number
  readonly criticality: Criticality
  readonly userPriority: number | undefined
  readonly client: PublicClient | undefined
  readonly principal: Principal | undefined
  readonly account: string | undefined
  readonly workflowAttempt: WorkflowAttempt | undefined
  readonly positions: CallPositions | undefined
  readonly overrides: readonly ActiveOverride[]
  /**
   * The most recent clock reading for this call. Stages reuse it, and read the clock again after a
   * wait.
   */
  nowMs: number
  /**
   * The origins that this call has been sent to, if there were several to choose from. All attempts
   * share the list.
   */
  triedOrigins: string[] | undefined
  /** The input as parsed by the schema. The idempotency key is derived from it. */
  validated: unknown
  key: string | undefined
  /** The encoded request, if the callee is an external service. */
  encoded: EncodedRequest | undefined
  /** The attempt number, starting at 1. It is 0 before the first attempt. */
  attempt = 0
  attemptBeganMs: number
  /** The deadline of this attempt. The time remaining until then is sent to the callee. */
  attemptUntilMs: number
  attemptMs = 0
  /** The span of this attempt, if the call is sampled. */
  attemptSpan: Span | undefined
  /** The circuit breaker's permit, which must be returned. */
  permit: BreakerPermit | undefined
  /** The account's own breaker and its permit, if the account had one when the attempt began. */
  accountPermit: { readonly breaker: CircuitBreaker; readonly permit: BreakerPermit } | undefined
  /** The endpoint of this attempt, if the load balancer selected one. */
  endpoint: Endpoint | undefined
  /**
   * The time at which the load balancer selected `endpoint`, from which its latency is measured.
   */
  selectedAtMs: number | undefined
  origin = ''
  request: AbortableRequest | undefined
  response: WireResponse | undefined
  /** Set if an external service redirected this attempt. */
  redirects: Redirects | undefined
  /**
   * Local work that continues after the attempt was abandoned. It keeps its bulkhead slot and never
   * rejects.
   */
  running: Promise<void> | undefined

  constructor(init: CallInit) {
    this.input = init.input
    this.options = init.options
    this.abort = init.abort
    this.trace = init.trace
    this.span = init.span
    this.beganMs = init.beganMs
    this.untilMs = init.untilMs
    this.criticality = init.criticality
    this.userPriority = init.userPriority
    this.client = init.client
    this.principal = init.principal
    this.account = init.account
    this.workflowAttempt = init.workflowAttempt
    this.positions = init.positions
    this.overrides = init.overrides ?? NO_OVERRIDES
    this.nowMs = init.beganMs
    this.attemptBeganMs = init.beganMs
    this.attemptUntilMs = init.untilMs
  }

  /** Starts an attempt at `nowMs` with a timeout of `ms` milliseconds. */
  startAttempt(attempt: number, nowMs: number, ms: number): this {
    this.attempt = attempt
    this.nowMs = nowMs
    this.attemptBeganMs = nowMs
    this.attemptUntilMs = nowMs + ms
    return this
  }

  #toInit(): CallInit {
    const { input, options, abort, trace, beganMs, untilMs, criticality, userPriority, client } =
      this
    const { principal, account, workflowAttempt, span, positions, overrides } = this
    const inherited = {
      criticality,
      userPriority,
      client,
      principal,
      account,
      workflowAttempt,
      positions,
      overrides,
    }
    return { input, options, abort, trace, span, beganMs, untilMs, ...inherited }
  }

  /**
   * Returns a new context with the same input and idempotency key. The copy holds no permits or
   * slots.
   */
  fork(overrides: Partial<CallInit>): CallContext {
    const call = new CallContext({ ...this.#toInit(), ...overrides })
    call.validated = this.validated
    call.key = this.key
    call.encoded = this.encoded
    call.triedOrigins = this.triedOrigins
    return call
  }
}

/** The result of a call or attempt that returned neither an output nor a business error. */
export interface CallFailure {
  readonly kind: 'failed' | 'unknown'
  readonly error: HoldfastError
  readonly attempts: number
  /**
   * The classification that the retry scheduler, the circuit breaker and the load balancer act on.
   */
  readonly class: OutcomeClass
}

/** The untyped result of a call or attempt. */
export type CallResult =
  | {
      readonly kind: 'ok'
      readonly value: unknown
      /** How the value is degraded, if it is stale or comes from a fallback. */
      readonly degraded: Degradation | undefined
      /** The code of the failure that this value replaces, if any. */
      readonly replacedErrorCode?: Code
      /** Whether a compensation undid a successful call, if the callee says so. */
      readonly undone?: boolean
      readonly attempts: number
    }
  | {
      readonly kind: 'refused'
      readonly refusal: { readonly code: string; readonly data: unknown }
      readonly degraded?: Degradation
      readonly attempts: number
    }
  | CallFailure

/** Runs a call through all stages. It also applies `mapResult`, which saves a promise per call. */
export type Pipeline = <T>(call: CallContext, mapResult: ResultMapper<T>) => Promise<T>

/** Converts a result to the value that the caller receives. If it throws, the pipeline rejects. */
export type ResultMapper<T> = (result: CallResult, reference: EdgeOperation) => T

/** Runs the remaining stages of the pipeline. */
export type Next = (call: CallContext) => Promise<CallResult>

/**
 * Runs before the inner stages. It returns `undefined` to continue, or a result to end the call at
 * this stage.
 */
export type RequestHook = (
  call: CallContext,
) => CallResult | undefined | Promise<CallResult | undefined>

/**
 * Runs after the inner stages for every call that `onRequest` let through, and releases what that
 * hook acquired. A returned result replaces that of the inner stages, which is `undefined` if one
 * of them threw. `nowMs` is the time at which the response phase started or its most recent wait
 * ended.
 */
export type ResponseHook = (
  call: CallContext,
  result: CallResult | undefined,
  nowMs: number,
) => CallResult | undefined | Promise<CallResult>

/** An interceptor with one hook for the request phase and one for the response phase. */
export interface Hooks {
  readonly onRequest?: RequestHook
  readonly onResponse?: ResponseHook
}

/**
 * An interceptor that performs I/O. The pipeline awaits the I/O directly, which saves a promise per
 * call.
 */
export interface AsyncStage {
  readonly start: (call: CallContext) => Promise<unknown>
  /**
   * Receives the value that `start` resolved with. The return value has the same meaning as for
   * `onRequest`.
   */
  readonly onResolved: (
    call: CallContext,
    value: never,
  ) => CallResult | undefined | Promise<CallResult>
  /** Returns the result of the call if `start` failed or `onResolved` threw. */
  readonly onRejected: (call: CallContext, error: unknown) => CallResult
}

/** The instance of a stage for one operation of one edge. */
export type Interceptor =
  | Hooks
  /** For a stage that may run the inner stages again during the response phase. */
  | { readonly withNext: (next: Next) => Hooks }
  /** For a stage that runs the inner stages concurrently, or independently of the current call. */
  | { readonly around: (next: Next) => Next }
  | AsyncStage

/**
 * The definition of a pipeline stage. `why` explains what would break if it had a different
 * position.
 */
export interface Stage {
  readonly name: string
  readonly why: string
  /** The stage's constants, which an edge cannot configure. `holdfast explain` lists them. */
  readonly fixed?: Readonly<Record<string, number>>
  /** Creates the interceptor, or returns `undefined` if the operation does not need this stage. */
  readonly create: (runtime: EdgeRuntime) => Interceptor | undefined
}

/** The options of the error, plus the classification of the failure. */
interface FailureOptions extends HoldfastErrorOptions {
  /** @defaultValue derived from the code and the effect */
  readonly class?: OutcomeClass
}

/**
 * Creates the result of a failed call. The error's effect determines whether it is `failed` or
 * `unknown`.
 */
export function createFailure(
  runtime: EdgeRuntime,
  call: Pick<CallContext, 'attempt'>,
  code: Code,
  { class: outcomeClass, ...options }: FailureOptions,
): CallFailure {
  const error = new HoldfastError(code, { ...options, edge: runtime.name })
  return {
    kind: error.effect === 'none' ? 'failed' : 'unknown',
    error,
    attempts: call.attempt,
    class: outcomeClass ?? classifyFailure(error.code, error.effect),
  }
}

/**
 * Creates a failure from a thrown error. It keeps the error's code and effect and adds the name of
 * the edge.
 */
export function failureFromError(
  runtime: EdgeRuntime,
  call: Pick<CallContext, 'attempt'>,
  error: HoldfastError,
  overrides: Partial<FailureOptions> = {},
): CallFailure {
  const { code, detail, effect, fix, retryAfterMs, retryHint, data, response } = error
  return createFailure(runtime, call, code, {
    detail,
    effect,
    fix,
    retryHint,
    data,
    response,
    cause: error,
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    ...overrides,
  })
}

/** Creates the result of an attempt that timed out. */
export function createTimeoutFailure(
  runtime: EdgeRuntime,
  call: CallContext,
  options: HoldfastErrorOptions,
): CallFailure {
  return classifyTimeout(runtime, call, createFailure(runtime, call, 'HF_CALL_TIMEOUT', options))
}

/**
 * Reclassifies a timeout, detected by either side, as `short-timeout` if the attempt had less time
 * than the operation usually takes. Such a timeout does not count against the upstream.
 */
export function classifyTimeout(
  runtime: EdgeRuntime,
  call: CallContext,
  result: CallFailure,
): CallFailure {
  const isShortTimeout =
    result.class === 'ambiguous' && runtime.latency.exceeds(call.attemptMs, call.attemptUntilMs)
  return isShortTimeout ? { ...result, class: 'short-timeout' } : result
}

/** Returns the outcome class of any result. */
export function classifyResult(result: CallResult): OutcomeClass {
  return result.kind === 'ok' || result.kind === 'refused' ? result.kind : result.class
}

/**
 * Maps external services to the secret headers to send to them. The headers never appear in logs,
 * output or diagrams.
 */
export type Credentials = ReadonlyMap<string, ExternalCredentials>
