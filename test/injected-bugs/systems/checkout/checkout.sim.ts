/**
 * Places twelve orders, of which the most expensive are declined.
 */
import type { Scenario } from 'holdfast-dev/sim'

export const scenario: Scenario = {
  programs: {
    shop: {
      entry: new URL('shop.ts', import.meta.url),
      schema: new URL('shop.sql', import.meta.url),
    },
    provider: {
      entry: new URL('provider.ts', import.meta.url),
      schema: new URL('provider.sql', import.meta.url),
    },
  },
  workload: async (w) =>
    w.concurrently(12, async (n) => {
      const body = { id: `o${n}`, cents: 100 * n }
      await w.request('shop', { method: 'POST', path: '/orders', body })
    }),
  always: {
    'an order is paid for once': async ({ sql }) => {
      const twice = await sql('provider')`
        select order_id from payments group by order_id having count(*) > 1`
      return twice.length === 0
    },
  },
  eventually: {
    'the shop and the provider agree on which orders are paid': async ({ sql }) => {
      const recorded = await sql('shop')`select id from orders where status = 'paid' order by id`
      const paid = await sql('provider')`select order_id as id from payments order by id`
      return JSON.stringify(recorded) === JSON.stringify(paid)
    },
  },
}
