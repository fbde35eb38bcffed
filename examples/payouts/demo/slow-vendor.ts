/** Serves the fake vendor slowly, so that a kill often falls between a transfer and its response. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { serve } from '@hono/node-server'
import { createVendor } from '../vendor.ts'

const RESPONSE_MS = 1_500

export async function startSlowVendor() {
  const vendor = createVendor()
  const requestsByIban = new Map<string, number>()
  let mode = 'up'

  async function respond(request: Request): Promise<Response> {
    const { iban } = Object(await request.clone().json())
    if (iban) requestsByIban.set(iban, (requestsByIban.get(iban) ?? 0) + 1)
    const response = await vendor.fetch(request)
    if (iban) await sleep(RESPONSE_MS)
    return response
  }
  const server = serve({ fetch: respond, hostname: '127.0.0.1', port: 0 })
  await once(server, 'listening')

  return {
    url: `http://127.0.0.1:${Object(server.address()).port}`,
    async setMode(next: string): Promise<void> {
      const { ok } = await vendor.request(`/mode/${encodeURIComponent(next)}`, { method: 'PUT' })
      if (ok) mode = next
    },
    async read() {
      const { transfers } = Object(await (await vendor.request('/ledger')).json())
      return { mode, transfers, requests: Object.fromEntries(requestsByIban) }
    },
  }
}
