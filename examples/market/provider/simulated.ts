/**
 * Adapts the fake provider for the simulator, which has no socket to destroy.
 *
 * The charge log survives a simulated crash, like the file in main.ts. A lost response never
 * arrives, which is harder on the caller than a reset connection because it has to time out.
 */
import type { ChargeLog } from './charge-log.ts'
import { LOST, type ProviderBehavior, createProvider } from './provider.ts'

/**
 * Creates a fetch handler that records charges in `log`. The seed determines its delays and
 * failures.
 */
export function simulatedProvider(
  log: ChargeLog,
  behavior?: ProviderBehavior,
): (request: Request) => Promise<Response> {
  const handle = createProvider(log, behavior)
  return async (request) => {
    const response = await handle(request)
    return response === LOST ? new Promise(() => undefined) : response
  }
}

/** Wraps a provider so that it times out on an amount until `delayMs` after the first request. */
export function slowFor(
  cents: number,
  delayMs: number,
  handle: (request: Request) => Promise<Response>,
): (request: Request) => Promise<Response> {
  let readyAtMs: number | undefined
  return async (request) => {
    const body = await request.clone().text()
    if (!body.includes(`"cents":${cents}}`)) return handle(request)
    readyAtMs ??= Date.now() + delayMs
    return Date.now() < readyAtMs ? new Response(null, { status: 504 }) : handle(request)
  }
}
