/**
 * Edges, upstream handlers and callers that the defect tests share.
 */
import { createClient, createEdgeRuntime } from '../../../src/calls/client/client.ts'
import type { Duration } from 'holdfast'
import { type BaseEdgeOptions, edge } from '../../../src/calls/model/edge.ts'
import type { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { WireHandler } from '../../../src/core/base/world/network.ts'
import type { Caller, CallResult } from '../../../src/calls/client/types.ts'
import { startCall } from '../../../src/calls/client/call-stages.ts'
import { Upstream } from '../../../src/calls/client/upstream.ts'
import { compileClientPipeline } from '../../../src/calls/client/client-pipeline.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { payments } from '../../support/payments.ts'
import { json, ORIGIN, problem, startScripted } from '../../support/scripted-server.ts'
import type { Call } from '../../../src/calls/model/call.ts'

/** A handler that returns a valid balance. */
export const balanceHandler: WireHandler = json(200, { cents: 5 })
/** A handler that fails with a problem document. */
export const failingHandler: WireHandler = problem(500, {
  code: 'HF_HANDLER_FAILED',
  effect: 'none',
})
/** The input for the `balance` query. */
export const account: { readonly account: string } = { account: 'a' }

/** The outcome of any operation. */
export interface AnyOutcome {
  readonly kind: string
  readonly error?: HoldfastError
}

/** Returns the error code of a failed call, or the outcome kind otherwise. */
export const codeOf = ({ kind, error }: AnyOutcome): string => error?.code ?? kind

/** Makes `count` sequential calls and returns the code of each outcome. */
export async function callRepeatedly(
  world: ManualWorld,
  count: number,
  call: () => Promise<AnyOutcome>,
): Promise<readonly string[]> {
  const codes: string[] = []
  for (let index = 0; index < count; index += 1) codes.push(codeOf(await world.run(call())))
  return codes
}

/** Creates an upstream that responds after `ms` milliseconds and tracks its concurrent requests. */
export function createSlowUpstream(
  getWorld: () => ManualWorld,
  ms: number,
  respond: WireHandler = balanceHandler,
) {
  const counts = { inFlight: 0, inFlightMax: 0, requests: 0 }
  const run = async <T>(result: T): Promise<T> => {
    counts.requests += 1
    counts.inFlight += 1
    counts.inFlightMax = Math.max(counts.inFlightMax, counts.inFlight)
    await new Promise<void>((resolve) => getWorld().timers.after(ms, resolve))
    counts.inFlight -= 1
    return result
  }
  const handler: WireHandler = async (request) => (await run(respond))(request)
  return { counts, run, handler }
}

/** Starts one instance of the payments service for each handler. */
export async function startInstances(...handlers: readonly WireHandler[]): Promise<{
  readonly world: ManualWorld
  readonly call: Call
}> {
  const world = new ManualWorld()
  const origins = handlers.map((_, index) => `http://payments:${index + 1}`)
  for (const [index, handler] of handlers.entries())
    await world.network.listen({ host: 'payments', port: index + 1 }, handler)
  return { world, call: createClient({ world, resolve: () => origins }) }
}

/** Creates an edge whose calls accept an abort signal. */
export async function createAbortableEdge(
  handler: WireHandler,
  options: BaseEdgeOptions<typeof payments> & { readonly deadline: Duration },
): Promise<{
  readonly world: ManualWorld
  readonly callBalance: (signal?: AbortSignal) => Promise<CallResult>
}> {
  const { world } = await startScripted(handler)
  const balanceOptions = { breaker: false, ...options.ops?.balance }
  const { balance } = edge(payments, { only: 'all', ...options, ops: { balance: balanceOptions } })
  const caller: Caller = {
    name: 'orders',
    world,
    resolve: () => ORIGIN,
    onTelemetry: () => undefined,
    declares: () => true,
    isExternal: () => false,
  }
  const runtime = createEdgeRuntime(caller, balance, new Upstream(balance.policy.edge, world.clock))
  const pipeline = compileClientPipeline(runtime)
  const callBalance = async (signal?: AbortSignal): Promise<CallResult> =>
    pipeline(startCall(runtime, account, {}, signal), (result) => result)
  return { world, callBalance }
}
