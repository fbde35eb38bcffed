/**
 * Twenty transfers in good weather.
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
      const answer = await w.request('bank', {
        method: 'POST',
        path: '/transfers',
        body: { from, to },
      })
      if (answer.status !== 200) failed += 1
    })
  },
  finally: {
    'every transfer is made in good weather': () => failed === 0,
  },
}
