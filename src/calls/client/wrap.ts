/**
 * Applies the policies of an edge to your own functions, in any program and without a server.
 *
 * A call to a wrapped function passes through the same stages as a call to a service, in the same
 * order. The function replaces the network stages, and can use a driver, an SDK or `fetch`.
 *
 * Invariants:
 *   wrapped-functions-use-client-stages: The stages before the function are `clientStages` without the network stages.
 *     None is added, moved or changed.
 *   functions-share-their-edge-limits: All functions of one edge share its retry budget and bulkhead, as its operations
 *     do.
 *   unenforceable-policy-throws: A policy that cannot be enforced for a function throws. Hedging, for example, needs a
 *     second endpoint.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type {
  CallerOutput,
  Contract,
  HandlerInput,
  HandlerOutput,
  Refusals,
} from '../model/contract.ts'
import type { Callable, Edge, EdgeOperation } from '../model/edge.ts'
import type { CallOptions } from '../model/call.ts'
import type { Refuse, ResultOf } from '../model/refusal.ts'
import type { InputOf, Schema } from '../../core/model/schema.ts'
import type { Outcome } from '../model/outcome.ts'
import type { TelemetryListener } from '../../core/telemetry/events.ts'
import type { Tracer } from '../../core/telemetry/tracer.ts'
import type { Network, World } from '../../core/base/world/world.ts'
import type { Caller, Stage } from './types.ts'
import { ANONYMOUS } from '../../core/http/headers.ts'
import { createCallFactory } from './client.ts'
import { clientStages } from './client-pipeline.ts'
import { functionStage, type FunctionImplementation } from './invoke-function.ts'
import type { ErrorClassification } from '../../core/http/status.ts'
import { composePipeline } from './run-pipeline.ts'

/** The second argument of a wrapped function. */
export interface AttemptContext<Op> {
  /**
   * Aborts when the attempt times out or the call is canceled. Pass it to any I/O that the function
   * starts.
   */
  readonly signal: AbortSignal
  /**
   * The idempotency key, which is the same for all attempts of a call. Pass it to APIs that accept
   * one.
   */
  readonly idempotencyKey: Op extends { readonly keyed: true } ? string : undefined
  /** The attempt number, starting at 1. */
  readonly attempt: number
  /** The time remaining for this attempt, in whole milliseconds. */
  readonly remainingMs: number
  readonly refuse: Op extends { readonly refuses: infer R extends Refusals } ? Refuse<R> : never
}

/** A function that implements an operation. */
export type FunctionFor<Op> = (
  input: HandlerInput<Op>,
  context: AttemptContext<Op>,
) => Promise<ResultOf<Op, HandlerOutput<Op>>> | ResultOf<Op, HandlerOutput<Op>>

/**
 * The functions that implement a contract's operations. Operations without a function are not
 * wrapped.
 */
export type FunctionsOf<C extends Contract> = {
  readonly [K in keyof Callable<C>]?: FunctionFor<Callable<C>[K]>
}

/** The input of a function. It is not serialized, so it need not be JSON. */
type ArgumentOf<Op> = Op extends { readonly input: infer I extends Schema } ? InputOf<I> : never

/** A function with the edge's policies applied. */
export interface WrappedFunction<Op> {
  /**
   * Calls the function. Throws `HoldfastError` for a failure and `Refused` for a business error.
   */
  (input: ArgumentOf<Op>, options?: CallOptions): Promise<CallerOutput<Op>>
  /** Calls the function and returns one of the four outcomes instead of throwing. */
  outcome(input: ArgumentOf<Op>, options?: CallOptions): Promise<Outcome<Op>>
}

/** The wrapped functions, by operation name. */
export type Wrapped<C extends Contract, Names> = {
  readonly [K in keyof Callable<C> as K extends Names ? K : never]: WrappedFunction<Callable<C>[K]>
}

/** The options for wrapping functions. */
export interface WrapOptions {
  /**
   * The clock, timers and random source, which a test can replace.
   *
   * @defaultValue in `wrap`, those of Node.js
   */
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** Receives each telemetry event as it occurs. @defaultValue none */
  readonly onTelemetry?: TelemetryListener
  /** The name of the program in telemetry events and errors. @defaultValue 'anonymous' */
  readonly name?: string
  /**
   * Classifies an error that a function threw. Return `undefined` to use the default.
   *
   * @defaultValue the effect is `unknown`, unless the error is a `HoldfastError` with another
   *   effect
   */
  readonly classifyError?: (error: unknown) => ErrorClassification | undefined
}

/** The stages that are omitted because the function does its own I/O. */
const NETWORK_STAGES: readonly string[] = [
  'external request',
  'endpoint',
  'headers',
  'transport',
  'response validation',
]

/** Returns the stages for calls to a wrapped function. */
export function buildFunctionStages(implementation: FunctionImplementation): readonly Stage[] {
  return [
    ...clientStages.filter(({ name }) => !NETWORK_STAGES.includes(name)),
    {
      name: 'function',
      why: 'Replaces the network stages, so that all the policies above still apply.',
      create: (runtime) => functionStage(runtime, implementation),
    },
  ]
}

/**
 * Applies the policies of an edge to your own functions.
 *
 * @throws HF_DECLARATION_INVALID if a function matches no operation, or its operation is hedged.
 * @example
 * const stripe = wrapFunctions(
 *   providerEdge,
 *   { charge: (order, { idempotencyKey, signal }) => createCharge(order, idempotencyKey, signal) },
 *   { world },
 * )
 * const receipt = await stripe.charge({ orderId: 'o1', cents: 500 })
 */
export function wrapFunctions<
  C extends Contract,
  F extends FunctionsOf<C>,
  Only extends keyof Callable<C> = keyof Callable<C>,
>(
  edge: Edge<C, Only>,
  functions: F,
  { world, onTelemetry, name = ANONYMOUS, classifyError }: WrapOptions,
  tracer?: Tracer,
): Wrapped<C, keyof F> {
  const byName: Readonly<Record<string, unknown>> = functions
  const caller = { ...createInProcessCaller(name, world, onTelemetry), tracer }
  const calls = createCallFactory(caller, (runtime) => {
    const { name: operation } = runtime.reference.operation
    // The signature guarantees that the function accepts the output of this operation's input
    // schema.
    const run = byName[operation] as FunctionImplementation['run']
    return composePipeline(
      buildFunctionStages({ run, classifyError: classifyError ?? useDefaultClassification }),
      runtime,
    )
  })
  const call = calls.bind(undefined)
  const wrapOperation = (operation: string): object => {
    const reference = findOperation(edge, operation)
    const invoke = async (input: never, options?: CallOptions): Promise<unknown> =>
      call(reference, input, options)
    const outcome = async (input: never, options?: CallOptions): Promise<unknown> =>
      call.outcome(reference, input, options)
    return Object.assign(invoke, { outcome })
  }
  const entries = Object.keys(functions).map(
    (operation) => [operation, wrapOperation(operation)] as const,
  )
  // `Object.fromEntries` loses the types of the keys, but each function is stored under its
  // operation's name.
  return Object.freeze(Object.fromEntries(entries)) as Wrapped<C, keyof F>
}

function createInProcessCaller(
  name: string,
  world: WrapOptions['world'],
  onTelemetry: TelemetryListener | undefined,
): Caller {
  return {
    name,
    world: { ...world, network },
    resolve: failOnNetworkUse,
    onTelemetry,
    declares: () => true,
    isExternal: () => true,
    isInProcess: true,
  }
}

const network: Network = { send: failOnNetworkUse, listen: failOnNetworkUse }

function failOnNetworkUse(): never {
  assert(
    false,
    'wrapped-functions-use-client-stages: the stages of a wrapped function must not resolve endpoints or use the network',
  )
}

function findOperation(edge: Edge, operation: string): EdgeOperation {
  const { target } = edge['~edge']
  const references: Readonly<Record<string, unknown>> = edge
  const found = operation === '~edge' ? undefined : references[operation]
  // Apart from its `~edge` metadata, an edge holds one reference per callable operation.
  const reference = found as EdgeOperation | undefined
  if (reference === undefined)
    throwInvalidDeclaration(target, `the contract has no operation '${operation}'`)
  if (reference.policy.hedge !== undefined)
    throwInvalidDeclaration(
      target,
      `'${operation}' is hedged, but a function has no second endpoint. Remove its \`hedge\` option`,
    )
  return reference
}

function throwInvalidDeclaration(target: string, detail: string): never {
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `cannot wrap the functions of '${target}': ${detail}`,
  })
}

function useDefaultClassification(): undefined {
  return undefined
}
