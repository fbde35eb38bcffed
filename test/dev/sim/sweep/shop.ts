/** The scenario of the application in `shop/`. */
import assert from 'node:assert/strict'
import type { Flow, FlowContext, Scenario, Vendor } from 'holdfast-dev/sim'

/** It ignores idempotency keys, as a quickly written fake does. */
function createVendor(): Vendor {
  let count = 0
  return { fetch: () => Response.json({ id: `ch_${(count += 1)}` }) }
}

async function order(app: FlowContext, sku: string): Promise<Response> {
  const headers = { 'idempotency-key': crypto.randomUUID() }
  return app.fetch('/orders', { method: 'POST', headers, json: { sku } })
}

export const FLOWS: Readonly<Record<'buy' | 'sellOut' | 'review', Flow>> = {
  async buy(app) {
    await app.fetch('/sign-in', { method: 'POST' })
    const response = await order(app, 'tea')
    assert.equal(response.status, 201)
    await app.fetch(`/orders/${Object(await response.json()).id}/confirm`, { method: 'POST' })
  },
  async sellOut(app) {
    await app.fetch('/sign-in', { method: 'POST' })
    await order(app, 'vase')
    await order(app, 'vase')
  },
  async review(app) {
    await app.fetch('/reviews/r1', { method: 'PUT', json: { sku: 'tea' } })
    await app.fetch('/reviews/r2', { method: 'PUT', json: { sku: 'tea' } })
  },
}

export function createShop(flows: Readonly<Record<string, Flow>>, bug = ''): Scenario {
  const hosts = ['bank.example', 'mail.example', 'files.example', 'stats.example']
  return {
    programs: {
      shop: {
        entry: new URL('shop/server.ts', import.meta.url),
        schema: new URL('shop/schema.sql', import.meta.url),
        env: { BUG: bug },
      },
    },
    vendors: Object.fromEntries(hosts.map((host) => [host, createVendor])),
    allow: { calls: ['stats.example'] },
    flows,
  }
}
