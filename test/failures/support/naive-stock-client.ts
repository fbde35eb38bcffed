/**
 * A naive client for the stock service: plain `fetch` with a timeout per request.
 */
import { z } from 'zod'

/** The stock service's response. */
export const Count = z.object({ count: z.int() })

/** Returns the number of units in stock for one SKU. */
export type GetCount = (sku: string) => Promise<z.infer<typeof Count>>

const TIMEOUT_MS = 2_000

export const fetchCount: GetCount = async (sku) => {
  const response = await fetch('http://stock/stock/count', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ sku }),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
  return Count.parse(await response.json())
}
