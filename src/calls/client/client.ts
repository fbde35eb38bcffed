/**
 * The RPC client: creates the `call` function that handlers and standalone programs use to call
 * over an edge.
 */
import type { CallerInput, CallerOutput } from '../model/contract.ts'
import type { Call, CallOptions } from '../model/call.ts'
import type { EdgeOperation } from '../model/edge.ts'
import type { EdgePolicy, HedgePolicy } from '../model/policy.ts'
import type { ExternalCredentials } from '../model/external-credentials.ts'
import type { Outcome } from '../model/outcome.ts'
import { Refused } from '../../core/model/refused.ts'
import type { TelemetryListener } from '../../core/telemetry/events.ts'
import type { Tracer } from '../../core/telemetry/tracer.ts'
import type { BreakerListener } from '../policy/circuit-breaker.ts'
import { Hedge, type HedgeOptions } from '../policy/hedge.ts'
import { LatencyEwma } from '../policy/latency-ewma.ts'
import type { Claim } from '../../core/transaction/inbox.ts'
import type { Abort } from '../../core/base/world/network.ts'
import { TimedSignal } from '../../core/base/world/wait.ts'
import type { World } from '../../core/base/world/world.ts'
import type {
  CallContext,
  EdgeRuntime,
  Caller,
  CallResult,
  Resolve,
  ResultMapper,
  Pipeline,
} from './types.ts'
import { type BreakerCounts, BreakerRegistry } from './breaker-registry.ts'
import { startCall } from './call-stages.ts'
import { toCredentials } from './external/credentials.ts'
import { Upstream } from './upstream.ts'
import { compileClientPipeline as compileOutgoing } from './client-pipeline.ts'
import type { Degradation } from '../protocol/degraded.ts'
import { ANONYMOUS } from '../../core/http/headers.ts'
import { PositionSession } from '../positions/session.ts'
import { type ReceiptSet, unknownWrites } from '../positions/receipts.ts'
import { backgroundReceipts } from './positions.ts'
import { IdempotencyKeyDeriver } from './derived-keys.ts'
import type { HeldCalls } from './held-calls.ts'

/** Creates a client for a program that is not a Holdfast service. */
export function createClient(options: ClientOptions, tracer?: Tracer): Call {
  const { world, resolve, onTelemetry, name = ANONYMOUS, external = [] } = options
  const isExternal = (target: string): boolean => external.includes(target)
  const hooks = options.unreachable === undefined ? {} : { unreachable: options.unreachable }
  // Warm up the network in the background so that the first call does not spend its deadline on it.
  // If this fails, that call reports the error.
  if (external.length > 0) world.network.prepare?.().catch(() => {})
  return createCallFactory({
    name,
    world,
    resolve,
    ...hooks,
    onTelemetry,
    tracer,
    declares: () => true,
    isExternal,
    credentials: toCredentials('createClient: credentials', options.credentials, external),
  }).bind(undefined)
}

/** The options of `createClient`. */
export interface ClientOptions {
  /** The real world, or one that a test controls. */
  readonly world: World
  /** Returns the origin of a callee, or the origins of its instances. */
  readonly resolve: Resolve
  /** Called when a callee could not be reached. @defaultValue none */
  readonly unreachable?: (target: string) => void
  /** Receives each telemetry event as it occurs. @defaultValue none */
  readonly onTelemetry?: TelemetryListener
  /** The name with which the program identifies itself to callees. @defaultValue 'anonymous' */
  readonly name?: string
  /**
   * The names of callees that are not Holdfast services. They are called through the HTTP routes in
   * their contracts.
   *
   * @defaultValue none
   */
  readonly external?: readonly string[]
  /** The credentials of the services in `external`, by name. @defaultValue none */
  readonly credentials?: Readonly<Record<string, ExternalCredentials>>
}

/** Observes the calls that one handler run makes. */
export interface CallListener {
  /** The positions of the handler's caller, which the calls send and advance. */
  readonly positions?: PositionSession
  /** The receipts of background work, which has no `positions`. */
  readonly receipts?: ReceiptSet
  /** Runs before a command is called, and rejects the call if it throws. */
  readonly onCommand?: (command: EdgeOperation, options: CallOptions) => void
  /** Runs when a call returns a degraded response. */
  readonly onDegraded?: (degradation: Degradation) => void
}

/** Creates `call` functions for one caller. They share one compiled pipeline per operation. */
export interface CallFactory {
  /**
   * Returns a `call` function that is canceled by `abort`. If the calling handler can run again,
   * pass its claim so that idempotency keys stay the same across runs. Background work also
   * passes `held`, so that its parallel calls take turns under an override.
   */
  bind(
    abort: AbortSignal | TimedSignal | undefined,
    listener?: CallListener,
    claim?: Claim,
    held?: HeldCalls,
  ): Call
  /**
   * Returns the permits currently held for each edge. All counts are 0 once every call has ended.
   */
  permits(): readonly Permits[]
  /** Returns the state of the circuit breakers of the declared operations that were called. */
  breakers(): readonly BreakerCounts[]
}

/**
 * The number of bulkhead slots, `Retry-After` waits and endpoint selections held by the calls over
 * one edge.
 */
export interface Permits {
  readonly target: string
  readonly taken: number
}

/**
 * Creates the call factory of any caller. `compile` builds each operation's pipeline, by default
 * from all stages.
 */
export function createCallFactory(
  caller: Caller,
  compile: (runtime: EdgeRuntime) => Pipeline = compileOutgoing,
): CallFactory {
  // References are frozen members of edges, so their number is bounded by what the program
  // declares.
  const pipelines = new WeakMap<EdgeOperation, CompiledOperation>()
  const declaredRuntimes: EdgeRuntime[] = []
  const upstreams = new Map<EdgePolicy, { readonly target: string; readonly upstream: Upstream }>()
  const getUpstream = ({ target, policy: { edge: policy } }: EdgeOperation): Upstream => {
    const { upstream } = upstreams.get(policy) ?? {
      upstream: new Upstream(policy, caller.world.clock),
    }
    upstreams.set(policy, { target, upstream })
    return upstream
  }
  const getPipeline = (reference: EdgeOperation): CompiledOperation => {
    const cached = pipelines.get(reference)
    if (cached !== undefined) return cached
    const runtime = createEdgeRuntime(caller, reference, getUpstream(reference))
    const pipeline = { runtime, runPipeline: compile(runtime) }
    pipelines.set(reference, pipeline)
    // Only a service's references are bounded. A standalone client can declare edges as it runs.
    if (caller.inheritsPrincipal === true && caller.declares(reference))
      declaredRuntimes.push(runtime)
    return pipeline
  }
  return {
    bind: (abort, listener, claim, held) => {
      const keys = claim === undefined ? undefined : new IdempotencyKeyDeriver(claim)
      const getSession = chooseSession(caller, listener)
      return createCallFunction(getPipeline, { abort, getSession, held }, listener, keys)
    },
    permits: () =>
      [...upstreams.values()].map(({ target, upstream }) => ({
        target,
        taken: upstream.permits(),
      })),
    breakers: () =>
      declaredRuntimes.flatMap(({ name, breakers }) =>
        breakers ? [{ edge: name, ...breakers.count(caller.world.clock.monotonicMs()) }] : [],
      ),
  }
}

/** The state and the pipeline of one operation, cached between calls. */
interface CompiledOperation {
  readonly runtime: EdgeRuntime
  readonly runPipeline: Pipeline
}

/** Creates the state that all calls of one operation share. */
export function createEdgeRuntime(
  caller: Caller,
  reference: EdgeOperation,
  upstream: Upstream,
): EdgeRuntime {
  const { target, operation, policy } = reference
  const { breaker, hedge } = policy
  const { random } = caller.world
  const name = `${caller.name}>${target}.${operation.name}`
  const onBreakerChange: BreakerListener = (from, to) =>
    caller.onTelemetry?.({ type: 'breaker', service: caller.name, edge: name, from, to })
  return {
    caller,
    reference,
    name,
    isIdempotent: operation.kind === 'query' || operation.keyed,
    overrideTargets: [`${caller.name}>${target}`, name],
    random: () => random.float(),
    upstream,
    breakers: breaker === undefined ? undefined : new BreakerRegistry(breaker, onBreakerChange),
    hedge: hedge === undefined ? undefined : new Hedge(hedgeOptions(hedge)),
    latency: new LatencyEwma(),
  }
}

function hedgeOptions({ delayMs, ...rest }: HedgePolicy): HedgeOptions {
  return { ...rest, ...(delayMs === undefined ? {} : { delayMs }) }
}

/** What all calls of one `call` function share. */
interface CallScope {
  readonly abort: AbortSignal | TimedSignal | undefined
  readonly getSession: () => PositionSession
  readonly held: HeldCalls | undefined
}

/** Background work starts anew for each call, because a workflow can learn of changes between its steps. */
function chooseSession(
  { initialToken, world }: Caller,
  listener?: CallListener,
): () => PositionSession {
  const session = listener?.positions ?? new PositionSession()
  if (listener?.positions !== undefined || !initialToken?.size) return () => session
  const receipts = listener?.receipts ?? backgroundReceipts(world.clock)
  return () => new PositionSession(initialToken, receipts)
}

const NO_OPTIONS: CallOptions = {}

function createCallFunction(
  getPipeline: (reference: EdgeOperation) => CompiledOperation,
  { abort, getSession, held }: CallScope,
  listener?: CallListener,
  keys?: IdempotencyKeyDeriver,
): Call {
  // These functions are not `async`, so that the pipeline's promise is the only one that a call
  // allocates.
  const run = <T>(
    anyReference: EdgeOperation<unknown>,
    input: unknown,
    callerOptions: CallOptions = NO_OPTIONS,
    mapResult: ResultMapper<T>,
  ): Promise<T> => {
    try {
      // Only `edge` creates references, and only for commands and queries.
      const reference = anyReference as EdgeOperation
      if (reference.operation.kind === 'command') listener?.onCommand?.(reference, callerOptions)
      const { runtime, runPipeline } = getPipeline(reference)
      const options =
        keys === undefined ? callerOptions : keys.withKey(reference, input, callerOptions)
      const signal = combineSignals(abort, options.signal)
      const start = (): CallContext => startCall(runtime, input, options, signal, getSession())
      const finish: ResultMapper<T> = (result) => {
        const { caller } = runtime
        const isCommand = reference.operation.kind === 'command'
        if (result.kind === 'unknown' && isCommand && !caller.isExternal(reference.target))
          getSession().receipts.add([unknownWrites(caller.world.clock.wallMs())])
        return mapResult(result, reference)
      }
      if (held === undefined) return runPipeline(start(), finish)
      const send = (): Promise<CallResult> => {
        const context = start()
        return runPipeline(context, (result) => held.reportPauses(result, context.overrides))
      }
      return held.call(send).then((result) => finish(result, reference))
    } catch (error) {
      return Promise.reject(error)
    }
  }
  const reportDegradation = (result: CallResult): CallResult => {
    if ('degraded' in result && result.degraded !== undefined)
      listener?.onDegraded?.(result.degraded)
    return result
  }
  const mapToOutput: ResultMapper<unknown> = (result, reference) =>
    unwrapResult(reportDegradation(result), reference)
  const mapToOutcome: ResultMapper<unknown> = (result) => toOutcome(reportDegradation(result))
  const call = <Op>(
    reference: EdgeOperation<Op>,
    input: CallerInput<Op>,
    options?: CallOptions,
  ): Promise<CallerOutput<Op>> =>
    // The value was validated against the operation's output schema.
    run(reference, input, options, mapToOutput) as Promise<CallerOutput<Op>>
  const outcome = <Op>(
    reference: EdgeOperation<Op>,
    input: CallerInput<Op>,
    options?: CallOptions,
  ): Promise<Outcome<Op>> =>
    // The value or business error was validated against the operation's schemas.
    run(reference, input, options, mapToOutcome) as Promise<Outcome<Op>>
  return Object.assign(call, { outcome })
}

/** Returns the output of a successful call. Throws for a business error or a failure. */
function unwrapResult(result: CallResult, { target, operation }: EdgeOperation): unknown {
  if (result.kind === 'ok') return result.value
  if (result.kind !== 'refused') throw result.error
  throw new Refused(`${target}.${operation.name}`, result.refusal.code, result.refusal.data)
}

/** Returns a signal that aborts as soon as either signal does. */
function combineSignals(one?: AbortSignal | TimedSignal, other?: AbortSignal): Abort | undefined {
  if (one === undefined || other === undefined) return one ?? other
  return AbortSignal.any([one instanceof TimedSignal ? one.signal : one, other])
}

/** Converts a result to the public `Outcome`, omitting the internal fields. */
function toOutcome(result: CallResult): unknown {
  if ('error' in result) return { kind: result.kind, error: result.error }
  if (result.kind === 'refused')
    return {
      kind: result.kind,
      refusal: result.refusal,
      ...(result.degraded && { degraded: true }),
    }
  const { kind, value, undone } = result
  const outcome = { kind, value, degraded: result.degraded !== undefined }
  return undone === undefined ? outcome : { ...outcome, undone }
}
