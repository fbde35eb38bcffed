/**
 * Two doctors repeatedly go off call and return.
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
      for (const action of ['leave', 'return']) {
        await w.request('rota', { method: 'POST', path: `/doctors/${name}/${action}` })
      }
    }),
  always: {
    'at least one doctor is on call': async ({ sql }) => {
      const onCall = await sql('rota')`select name from doctors where is_on_call`
      return onCall.length > 0
    },
  },
}
