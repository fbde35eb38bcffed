/**
 * Twenty people buy a ticket each.
 */
import type { Scenario } from 'holdfast-dev/sim'
import { office } from './system.ts'

export const scenario: Scenario = {
  workload: async (w) =>
    w.concurrently(20, async (n) => {
      await w.client(office).buy({ id: `t${n}` })
    }),
  always: {
    'ticket numbers are unique': async ({ sql }) => {
      const duplicates = await sql('office')`
        select number from ticket group by number having count(*) > 1`
      return duplicates.length === 0
    },
  },
}
