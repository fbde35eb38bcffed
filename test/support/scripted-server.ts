/**
 * A `payments` server with scripted responses, and a client that calls it, in a manual world.
 */
import { createClient } from '../../src/calls/client/client.ts'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type { TelemetryEvent } from '../../src/core/telemetry/events.ts'
import type { WireHandler, WireResponse } from '../../src/core/base/world/network.ts'
import { ManualWorld } from './manual-world.ts'
import type { Call } from '../../src/calls/model/call.ts'

/** The origin at which the server listens. */
export const ORIGIN = 'http://payments:1'
/** A sample charge. */
export const charge = { orderId: 'o1', cents: 500 }

/**
 * Starts a server that uses one handler for each request. The last handler serves all remaining
 * requests.
 */
export async function startScripted(...script: readonly WireHandler[]): Promise<{
  readonly world: ManualWorld
  readonly call: Call
  readonly telemetry: readonly TelemetryEvent[]
}> {
  const world = new ManualWorld()
  const telemetry: TelemetryEvent[] = []
  const steps = [...script]
  await world.network.listen({ host: 'payments', port: 1 }, (request) => {
    const step = (steps.length > 1 ? steps.shift() : steps[0]) ?? neverRespond
    return step(request)
  })
  const call = createClient({
    world,
    resolve: () => ORIGIN,
    onTelemetry: (event) => telemetry.push(event),
    name: 'orders',
  })
  return { world, call, telemetry }
}

/** Responds with JSON. */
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

/** Responds with problem details. */
export function problem(
  status: number,
  value: object,
  headers: Record<string, string> = {},
): WireHandler {
  return json(status, value, { 'content-type': 'application/problem+json', ...headers })
}

/** Never responds. */
export const neverRespond: WireHandler = () => new Promise<WireResponse>(() => {})

/** Loses the connection, so the request may or may not have taken effect. */
export const loseConnection: WireHandler = () => {
  throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'the connection broke' })
}

/** Fails before the request is sent. */
export const notSent: WireHandler = () => {
  throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'connection refused' })
}

/** Starts one instance of `payments` for each handler. */
export async function startInstances(...handlers: readonly WireHandler[]): Promise<Instances> {
  return startInstancesIn(new ManualWorld(), handlers)
}

/** The running instances and a client that calls them. */
export interface Instances {
  readonly world: ManualWorld
  readonly call: Call
  readonly sentTo: () => string
}

/** Like `startInstances`, but in the given world. */
export async function startInstancesIn(
  world: ManualWorld,
  handlers: readonly WireHandler[],
): Promise<Instances> {
  const origins = handlers.map((_, index) => `http://payments:${index + 1}`)
  for (const [index, handler] of handlers.entries())
    await world.network.listen({ host: 'payments', port: index + 1 }, handler)
  const call = createClient({ world, resolve: () => origins })
  const sentTo = (): string => world.network.sent.map(({ origin }) => origin.slice(-1)).join('')
  return { world, call, sentTo }
}

/** Runs the handler `then` after a delay of `ms`. */
export const respondAfter =
  (world: () => ManualWorld, ms: number, then: WireHandler): WireHandler =>
  async (request) => {
    await new Promise<void>((resolve) => world().timers.after(ms, resolve))
    return then(request)
  }
