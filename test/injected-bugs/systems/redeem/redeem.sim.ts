/**
 * Two members make twenty redemptions.
 */
import type { Scenario } from 'holdfast-dev/sim'

export const scenario: Scenario = {
  programs: {
    shop: {
      entry: new URL('shop.ts', import.meta.url),
      schema: new URL('redeem.sql', import.meta.url),
    },
  },
  workload: async (w) =>
    w.concurrently(20, async (n) => {
      const body = { member: n % 2 === 0 ? 'ada' : 'ben', points: 10 }
      await w.request('shop', { method: 'POST', path: '/redemptions', body })
    }),
  always: {
    'redeemed points are deducted': async ({ sql }) => {
      const wrong = await sql('shop')`
        select id from members m where points <> 1000 -
          (select coalesce(sum(points), 0) from redemptions where member = m.id)`
      return wrong.length === 0
    },
  },
}
