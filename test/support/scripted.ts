/**
 * A provider that answers by a script, and a program that calls it, in a world that the test moves.
 */
import { standaloneCaller } from '../../packages/holdfast/src/rpc/index.ts'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { Call } from '../../packages/holdfast/src/model/index.ts'
import type { Fact } from '../../packages/holdfast/src/telemetry/index.ts'
import type { WireHandler, WireResponse } from '../../packages/holdfast/src/world/index.ts'
import { ManualWorld } from './manual-world.ts'

/** Where the provider listens. */
export const ORIGIN = 'http://payments:1'
/** An order that is paid for. */
export const charge = { orderId: 'o1', cents: 500 }

/** One step for each request; the last one answers all that follow. */
export async function scripted(...script: readonly WireHandler[]): Promise<{
  readonly world: ManualWorld
  readonly call: Call
  readonly facts: readonly Fact[]
}> {
  const world = new ManualWorld()
  const facts: Fact[] = []
  const steps = [...script]
  await world.network.listen({ host: 'payments', port: 1 }, (request) => {
    const step = (steps.length > 1 ? steps.shift() : steps[0]) ?? silence
    return step(request)
  })
  const call = standaloneCaller({
    world,
    resolve: () => ORIGIN,
    observe: (fact) => facts.push(fact),
    name: 'orders',
  })
  return { world, call, facts }
}

/** An answer in JSON. */
export function json(
  status: number,
  value: unknown,
  headers: Record<string, string> = {},
): WireHandler {
  return async () => ({
    status,
    headers: { 'content-type': 'application/json', ...headers },
    body: new TextEncoder().encode(JSON.stringify(value)),
  })
}

/** An answer that is a problem document. */
export function problem(
  status: number,
  value: object,
  headers: Record<string, string> = {},
): WireHandler {
  return json(status, value, { 'content-type': 'application/problem+json', ...headers })
}

/** Never answers. */
export const silence: WireHandler = () => new Promise<WireResponse>(() => {})

/** Acts, perhaps, and its answer is lost. */
export const lost: WireHandler = () => {
  throw new HoldfastError('HF_CALL_LOST', { detail: 'the connection broke' })
}

/** Cannot be reached. */
export const notSent: WireHandler = () => {
  throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'connection refused' })
}

/** Several instances of payments, each with its own behaviour. */
export async function instances(...handlers: readonly WireHandler[]): Promise<Instances> {
  return instancesIn(new ManualWorld(), handlers)
}

/** What a test does with them. */
export interface Instances {
  readonly world: ManualWorld
  readonly call: Call
  readonly sentTo: () => string
}

/** The same in a world of the test's own. */
export async function instancesIn(
  world: ManualWorld,
  handlers: readonly WireHandler[],
): Promise<Instances> {
  const origins = handlers.map((_, index) => `http://payments:${index + 1}`)
  for (const [index, handler] of handlers.entries())
    // oxlint-disable-next-line no-await-in-loop -- in their order
    await world.network.listen({ host: 'payments', port: index + 1 }, handler)
  const call = standaloneCaller({ world, resolve: () => origins })
  const sentTo = (): string => world.network.sent.map(({ origin }) => origin.slice(-1)).join('')
  return { world, call, sentTo }
}

/** Answers after so long. */
export const after =
  (world: () => ManualWorld, ms: number, then: WireHandler): WireHandler =>
  async (request) => {
    await new Promise<void>((resolve) => world().timers.after(ms, resolve))
    return then(request)
  }
