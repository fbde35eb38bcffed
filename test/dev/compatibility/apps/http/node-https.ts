/** A shop that uses `https.request`. */
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { json } from 'node:stream/consumers'
import { PROVIDER, startShop, TIMEOUT_MS } from './shop.ts'

const agent = new Agent({ keepAlive: true, maxSockets: 2 })

startShop(async ({ headers, body }) => {
  const options = { method: 'POST', headers, agent, timeout: TIMEOUT_MS }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const outgoing = request(`${PROVIDER}/v1/charges`, options, resolve).on('error', reject)
    outgoing.on('timeout', () => outgoing.destroy(new Error('timeout'))).end(body)
  })
  return json(response)
})
