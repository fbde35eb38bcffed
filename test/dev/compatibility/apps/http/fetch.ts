/** A shop that uses the global `fetch`. */
import { PROVIDER, startShop, TIMEOUT_MS } from './shop.ts'

startShop(async ({ headers, body }) => {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  return (await fetch(`${PROVIDER}/charges`, { method: 'POST', headers, body, signal })).json()
})
