/**
 * Two instances process ten payouts.
 */
import type { Scenario } from 'holdfast-dev/sim'

export const scenario: Scenario = {
  programs: {
    payouts: {
      entry: new URL('worker.ts', import.meta.url),
      schema: new URL('payouts.sql', import.meta.url),
    },
  },
  instances: { payouts: 2 },
  workload: async (w) =>
    w.concurrently(10, async (n) => {
      const body = { id: `p${n}`, account: n % 2 === 0 ? 'ada' : 'ben' }
      await w.request('payouts', { method: 'POST', path: '/payouts', body })
    }),
  always: {
    'each balance equals the sum of its completed payouts': async ({ sql }) => {
      const wrong = await sql('payouts')`
        select name from accounts
        where cents <> (select 100 * count(*) from payouts where account = name and done)`
      return wrong.length === 0
    },
  },
}
