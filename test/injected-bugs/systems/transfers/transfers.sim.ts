/**
 * Makes twenty concurrent transfers with no injected faults.
 */
import type { Scenario } from 'holdfast-dev/sim'

let failed = 0

export const scenario: Scenario = {
  programs: {
    bank: {
      entry: new URL('bank.ts', import.meta.url),
      schema: new URL('transfers.sql', import.meta.url),
    },
  },
  faults: [],
  workload: async (w) => {
    failed = 0
    await w.concurrently(20, async (n) => {
      const [from, to] = n % 2 === 0 ? ['ada', 'ben'] : ['ben', 'ada']
      const response = await w.request('bank', {
        method: 'POST',
        path: '/transfers',
        body: { from, to },
      })
      if (response.status !== 200) failed += 1
    })
  },
  finally: {
    'every transfer succeeds when there are no faults': () => failed === 0,
  },
}
