/**
 * Applies the policies of an edge to ordinary functions, for programs that use no other part of
 * Holdfast.
 */
import { type FunctionsOf, wrapFunctions, type WrapOptions, type Wrapped } from '../client/wrap.ts'
import type { Callable, Edge } from '../model/edge.ts'
import type { Contract } from '../model/contract.ts'
import type { DependencyContext } from '../../core/model/dependency.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import { createNodeTimerWheel, nodeClock, nodeRandom } from '../../core/base/world/node.ts'
import { applicationTracer } from '../../core/telemetry/process/joining-tracer.ts'
import type { Runtime } from '../../core/runtime/runtime.ts'

/**
 * Wraps your own functions with the policies of an edge: deadline, retries with a budget, circuit
 * breaker, bulkhead, cache and fallback. Each operation that you implement becomes a function with
 * the four outcomes of a call.
 *
 * Inside a service, call it in a `dependency` and pass that function's argument as `options.context`.
 * The calls then belong to the service on the map, in traces and in metrics.
 *
 * @throws HF_DECLARATION_INVALID if a function matches no operation of the edge, if its operation uses
 *   hedging, or if the service of `context` does not list the edge in `uses`.
 * @example
 * const stripe = wrap(providerEdge, {
 *   charge: (order, { idempotencyKey, signal }) => createCharge(order, idempotencyKey, signal),
 * })
 * const receipt = await stripe.charge({ orderId: 'o1', cents: 500 })
 */
export function wrap<
  C extends Contract,
  F extends FunctionsOf<C>,
  Only extends keyof Callable<C> = keyof Callable<C>,
>(
  edge: Edge<C, Only>,
  functions: F,
  { context, ...options }: Partial<WrapOptions> & { readonly context?: DependencyContext } = {},
): Wrapped<C, keyof F> {
  if (context !== undefined) {
    const { work, world, onTelemetry, tracer } = findCaller(context, edge, options)
    return wrapFunctions(
      edge,
      functions,
      { ...options, name: work.name, world, onTelemetry },
      tracer,
    )
  }
  const world = { clock: nodeClock, timers: createNodeTimerWheel(), random: nodeRandom }
  return wrapFunctions(
    edge,
    functions,
    { world, ...options },
    applicationTracer(options.name ?? 'anonymous'),
  )
}

/** Returns the service that is creating the dependency, if it may use the edge. */
function findCaller(
  context: DependencyContext,
  edge: Edge,
  { name, world, onTelemetry }: Partial<WrapOptions>,
): Runtime {
  const where = `the wrapped functions of '${edge['~edge'].target}'`
  // Only `Dependencies` sets it, and `model` cannot import its type.
  const running = context['~runtime'] as Runtime | undefined
  if (running === undefined)
    throw invalidDeclaration(where, "`context` must be the argument of a dependency's function")
  if ((name ?? world ?? onTelemetry) !== undefined)
    throw invalidDeclaration(where, '`context` replaces `name`, `world` and `onTelemetry`')
  // Edges are compared by target, because a simulation can evaluate their module more than once.
  if (running.work.callable?.some(({ target }) => target === edge['~edge'].target) !== true)
    throw invalidDeclaration(where, `add the edge to the \`uses\` of '${context.service}'`)
  return running
}
