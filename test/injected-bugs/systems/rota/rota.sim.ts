/**
 * Two doctors who would rather be at home.
 */
import type { Scenario } from 'holdfast-dev/sim'

export const scenario: Scenario = {
  programs: {
    rota: {
      entry: new URL('rota.ts', import.meta.url),
      schema: new URL('rota.sql', import.meta.url),
    },
  },
  workload: async (w) =>
    w.concurrently(10, async (n) => {
      const name = n % 2 === 0 ? 'ada' : 'ben'
      for (const wish of ['leave', 'return']) {
        // oxlint-disable-next-line no-await-in-loop -- nobody returns before he has left.
        await w.request('rota', { method: 'POST', path: `/doctors/${name}/${wish}` })
      }
    }),
  always: {
    'somebody is on call': async ({ sql }) => {
      const there = await sql('rota')`select name from doctors where is_on_call`
      return there.length > 0
    },
  },
}
