/**
 * Two workers compete for a lease repeatedly.
 */
import type { Scenario } from 'holdfast-dev/sim'
import { one, two } from './system.ts'

const TURNS = 10

export const scenario: Scenario = {
  workload: async (w) =>
    w.concurrently(2, async (n) => {
      const [own, holder] = n === 0 ? [one, 'one'] : [two, 'two']
      for (let turn = 0; turn < TURNS; turn += 1) {
        await w.client(own).work.outcome({ holder, turn })
        await w.sleep('100ms')
      }
    }),

  always: {
    'a previous lease holder never writes after a newer one': async ({ sql }) => {
      const older = await sql('vault')`
        select 1 from written as late join written as early on early.seq < late.seq
        where early.token > late.token`
      return older.length === 0
    },
    'each fencing token belongs to one holder': async ({ sql }) => {
      const shared = await sql('vault')`
        select token from written group by token having count(distinct holder) > 1`
      return shared.length === 0
    },
  },
}
