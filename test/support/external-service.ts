/**
 * An external service with scripted responses, on an in-memory network with a manual clock.
 */
import { command, contract, edge, query } from 'holdfast/services'
import { type ClientOptions, createClient } from '../../src/calls/client/client.ts'
import { z } from 'zod'
import type { WireHandler } from '../../src/core/base/world/network.ts'
import { ManualWorld, type SentRequest } from './manual-world.ts'
import { withHeaders } from '../../src/calls/http/with-headers.ts'

const [input, output] = [z.object({}), z.object({ id: z.string() })]
const key = (): string => 'order-1'

/** The contract of the service. */
export const api = contract('api', {
  charge: command({
    input,
    output,
    idempotencyKey: key,
    refuses: {
      declined: z.object({ code: z.literal('card_declined'), message: z.string() }),
      expired: z.object({ code: z.literal('expired_card') }),
      gone: z.unknown(),
      blocked: z.object({ ok: z.literal(false) }),
    },
    http: {
      route: 'POST /charges',
      errorStatus: { declined: 402, expired: [402, 500], gone: 404, blocked: 200 },
    },
  }),
  unkeyed: command({ input, output, http: { route: 'POST /unkeyed' } }),
  notify: command({ input, http: { route: 'POST /notify' } }),
  read: query({ input, output, http: { route: 'GET /v1/read' } }),
})

/** The edge to it, with default retries and circuit breaker. */
export const apiEdge = edge(api, { only: 'all', deadline: '5s' })

/** A response with exactly these headers and this body. */
export function respond(
  status: number,
  headers: Record<string, string> = {},
  body: string | Uint8Array = '',
): WireHandler {
  return async () => ({ status, headers, body: Buffer.from(body) })
}

/** Uses one handler for each request. The last handler serves all remaining requests. */
export async function externalService(...script: readonly WireHandler[]) {
  const world = new ManualWorld()
  const { clock, timers, random } = world
  const { sent } = world.network
  const network = withHeaders(world.network, () => ({ authorization: 'Bearer secret' }))
  await network.listen({ host: 'api', port: 1 }, (request) =>
    (script[Math.min(sent.length, script.length) - 1] ?? respond(500))(request),
  )
  const call = createClient({
    world: { clock, timers, random, network },
    resolve: () => 'http://api:1',
    external: ['api'],
  })
  const outcome: typeof call.outcome = (operation, value) =>
    world.run(call.outcome(operation, value))
  return { world, sent, outcome }
}

/** A client of the named external services, which all have the address `url`. */
export async function recordingClient(
  external: readonly string[],
  handler: WireHandler = respond(200, { 'content-type': 'application/json' }, '{}'),
  { url = 'http://api:1', ...options }: Partial<ClientOptions> & { readonly url?: string } = {},
) {
  const world = new ManualWorld()
  await world.network.listen({ host: 'api', port: 1 }, handler)
  const call = createClient({ world, resolve: () => url, external, ...options })
  const outcome: typeof call.outcome = (operation, value, callOptions) =>
    world.run(call.outcome(operation, value, callOptions))
  return { world, call, outcome, sent: world.network.sent }
}

/** Returns the request line and the body of a request, separated by a space. */
export function requestText(request: SentRequest | undefined): string {
  return `${request?.method} ${request?.path} ${new TextDecoder().decode(request?.body)}`.trimEnd()
}
