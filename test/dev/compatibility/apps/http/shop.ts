/** A shop that charges each order through a provider. With `BUG`, it sends no idempotency key. */
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'

export const PROVIDER = 'https://api.stripe.com'
export const TIMEOUT_MS = 2_000

/** A request to the provider. */
export interface Charge {
  readonly order: number
  readonly headers: Record<string, string>
  readonly body: string
}

/** Serves orders. `send` returns the provider's response, parsed. */
export function startShop(send: (charge: Charge) => Promise<unknown>): void {
  const place = async (input: unknown): Promise<boolean> => {
    const { order } = input as { order: number }
    const headers = {
      'content-type': 'application/x-www-form-urlencoded',
      ...(process.env['BUG'] === undefined && { 'idempotency-key': `charge-${order}` }),
    }
    const result = await send({ order, headers, body: `metadata[order]=${order}` })
    return (result as { status?: string }).status === 'succeeded'
  }
  createServer((request, response) => {
    json(request)
      .then(place)
      .then(
        (isCharged) => response.writeHead(isCharged ? 201 : 502).end(),
        (error: unknown) => response.writeHead(502).end(String(error)),
      )
  }).listen(3000)
}
