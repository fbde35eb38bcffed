/**
 * Polls an order over HTTP until it reaches a final status.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { staffToken } from '../support/market-tokens.ts'

const OrderResponse = z.object({ status: z.enum(['pending', 'paid', 'rejected']) })

/**
 * `stuck` means that the order was still pending, or the market was unreachable, when the signal
 * aborted.
 */
export type FinalStatus = 'paid' | 'rejected' | 'stuck'

const POLL_INTERVAL_MS = 200
const REQUEST_TIMEOUT_MS = 5_000

/** Polls until the order is paid or rejected, or the signal aborts. Never rejects. */
export async function waitForFinalStatus(
  origin: string,
  orderId: string,
  signal: AbortSignal,
): Promise<FinalStatus> {
  while (!signal.aborted) {
    const status = await fetchStatus(origin, orderId, signal)
    if (status === 'paid' || status === 'rejected') return status
    await sleep(POLL_INTERVAL_MS, undefined, { signal }).catch(() => undefined)
  }
  return 'stuck'
}

async function fetchStatus(
  origin: string,
  orderId: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  try {
    const response = await fetch(new URL(`/orders/${orderId}`, origin), {
      headers: { authorization: `Bearer ${staffToken()}` },
      signal: AbortSignal.any([signal, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]),
    })
    return OrderResponse.safeParse(await response.json()).data?.status
  } catch {
    // The request failed. The caller polls again.
    return undefined
  }
}
