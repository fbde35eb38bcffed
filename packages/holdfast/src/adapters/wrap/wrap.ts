/**
 * Applies the policies of an edge to ordinary functions, for programs that use no other part of
 * Holdfast.
 */
import { type FunctionsOf, type Wrapped, wrapFunctions, type WrapOptions } from '../../rpc/index.ts'
import type { Callable, Contract, Edge } from '../../model/index.ts'
import { nodeClock, nodeRandom, createNodeTimerWheel } from '../../world/index.ts'
import { applicationTracer } from '../telemetry/joining-tracer.ts'

/**
 * Wraps your own functions with the policies of an edge: deadline, retries with a budget, circuit
 * breaker, bulkhead, cache and fallback. Each operation that you implement becomes a function with
 * the four outcomes of a call.
 *
 * @throws HF_DECLARATION_INVALID if a function matches no operation of the edge, or if its operation uses
 *   hedging.
 * @example
 * const stripe = wrap(pay, {
 *   charge: (order, { idempotencyKey, signal }) => createCharge(order, idempotencyKey, signal),
 * })
 * const receipt = await stripe.charge({ orderId: 'o1', cents: 500 })
 */
export function wrap<
  C extends Contract,
  F extends FunctionsOf<C>,
  Only extends keyof Callable<C> = keyof Callable<C>,
>(edge: Edge<C, Only>, functions: F, options: Partial<WrapOptions> = {}): Wrapped<C, keyof F> {
  const world = { clock: nodeClock, timers: createNodeTimerWheel(), random: nodeRandom }
  return wrapFunctions(
    edge,
    functions,
    { world, ...options },
    applicationTracer(options.name ?? 'anonymous'),
  )
}
