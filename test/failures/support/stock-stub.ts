/**
 * A stub of the stock service that counts requests and responds as the test specifies.
 */
import type { CustomServer } from 'holdfast-dev/sim'

/** A stock stub and its request counter. */
export interface StockStub {
  readonly stub: CustomServer
  /** The number of requests received so far. */
  requestCount: number
}

/** Returns the HTTP status for the nth request, counting from 1. */
export type Responder = (
  n: number,
  sleep: (ms: number) => Promise<void>,
) => Promise<number> | number

/** Creates a stock stub that responds with the status from `respond`. */
export function createStockStub(respond: Responder): StockStub {
  const stock: StockStub = {
    requestCount: 0,
    stub: () => ({
      fetch: async () => {
        stock.requestCount += 1
        const status = await respond(stock.requestCount, sleep)
        return Response.json({ count: 7 }, { status })
      },
    }),
  }
  return stock
}

const sleep = async (ms: number): Promise<void> =>
  new Promise((resolve) => {
    setTimeout(resolve, ms)
  })
