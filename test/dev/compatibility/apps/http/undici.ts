/** A shop that uses undici. */
import { Agent, request, setGlobalDispatcher } from 'undici'
import { PROVIDER, startShop, TIMEOUT_MS } from './shop.ts'

setGlobalDispatcher(new Agent({ headersTimeout: TIMEOUT_MS, connections: 2 }))

startShop(async ({ headers, body }) => {
  const response = await request(`${PROVIDER}/v1/charges`, { method: 'POST', headers, body })
  return response.body.json()
})
