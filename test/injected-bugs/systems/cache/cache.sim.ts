/**
 * Sets a price and reads it from the shop after the cached value must have expired.
 */
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { prices, shop } from './system.ts'

const PRICES = 5

/** Prices that were shown long after a newer price was set. Reset for each run. */
let outdated: readonly string[] = []

export const scenario: Scenario = {
  workload: async (w) => {
    outdated = []
    for (let cents = 1; cents <= PRICES; cents += 1) {
      await change(w, cents)
    }
  },

  finally: { 'a cached price is not shown after it expires': () => outdated.length === 0 },
}

async function change(w: WorkloadContext, cents: number): Promise<void> {
  await w.client(shop).price.outcome({})
  const set = await w.client(prices).set.outcome({ cents })
  // Allows 1 s of maxAge, 10% jitter, 1 s of staleWhileRevalidate and 1 s in transit.
  await w.sleep('4s')
  const shown = await w.client(shop).price.outcome({})
  if (set.kind !== 'ok' || shown.kind !== 'ok' || shown.value.isOld) return
  if (shown.value.cents < cents) outdated = [...outdated, `${shown.value.cents} for ${cents}`]
}
