/**
 * A fake carrier that implements `parcels.ts` and can fail in several ways.
 *
 * Modes:
 *   - `healthy`: responds normally.
 *   - `unresponsive`: accepts requests and never responds.
 *   - `lossy`: ships the parcel, but drops the first response for each order.
 *   - `malformed`: responds with status 200 and an HTML page.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'

export type CarrierMode = 'healthy' | 'unresponsive' | 'lossy' | 'malformed'

/** A running carrier. Tests can inspect what it did. */
export interface Carrier extends AsyncDisposable {
  readonly origin: string
  mode: CarrierMode
  /** The order ID of each shipped parcel. A repeated ID means a duplicate shipment. */
  readonly shipped: readonly string[]
  /** The current and peak number of requests in flight. */
  readonly inFlight: { current: number; peak: number }
}

export async function startCarrier(port = 0): Promise<Carrier> {
  const state: { mode: CarrierMode } = { mode: 'healthy' }
  const inFlight = { current: 0, peak: 0 }
  const shipped: string[] = []
  const byKey = new Map<string, string>()

  const ship = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { orderId }: { readonly orderId: string } = JSON.parse(await text(request))
    const key = request.headers['idempotency-key']?.toString() ?? `none-${shipped.length}`
    const existing = byKey.get(key)
    const parcelId = existing ?? `parcel-${shipped.length + 1}`
    if (existing === undefined) shipped.push(orderId)
    byKey.set(key, parcelId)
    const isFirst = shipped.filter((each) => each === orderId).length === 1
    if (state.mode === 'lossy' && existing === undefined && isFirst) response.destroy()
    else json(response, 201, { parcelId, status: 'announced' })
  }

  const server = createServer((request, response) => {
    inFlight.current += 1
    inFlight.peak = Math.max(inFlight.peak, inFlight.current)
    response.once('close', () => (inFlight.current -= 1))
    if (state.mode === 'unresponsive') return
    if (state.mode === 'malformed') {
      response.setHeader('content-type', 'text/html').end('<html>We will be back soon.</html>')
    } else if (request.method === 'POST') {
      ship(request, response).catch(() => response.destroy())
    } else json(response, 200, { cents: 490, days: 2 })
  })
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  const address = server.address()

  return {
    origin: `http://127.0.0.1:${typeof address === 'object' ? address?.port : port}`,
    shipped,
    inFlight,
    get mode() {
      return state.mode
    },
    set mode(mode) {
      state.mode = mode
    },
    async [Symbol.asyncDispose]() {
      server.closeAllConnections()
      await new Promise((resolve) => server.close(resolve))
    },
  }
}

function json(response: ServerResponse, status: number, value: object): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value))
}
