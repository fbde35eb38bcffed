/**
 * Three members make four purchases each and retry until they succeed.
 */
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { shop } from './system.ts'

const TRIES_MAX = 200

export const scenario: Scenario = {
  workload: async (w) => w.concurrently(12, async (n) => buy(w, n)),

  finally: {
    'a member has ten points for each purchase': async ({ sql }) => {
      const bought = await sql('shop')`
        select member, 10 * count(*)::int as points from purchase group by member order by member`
      const awarded = await sql('points')`
        select name as member, points from member where points > 0 order by name`
      return JSON.stringify(bought) === JSON.stringify(awarded)
    },
    'every paid purchase has a parcel with a recipient': async ({ sql }) => {
      const paid = await sql('till')`select id, member from purchase order by id`
      const sent = await sql('parcels')`select id, member from parcel where paid order by id`
      return JSON.stringify(paid) === JSON.stringify(sent)
    },
  },
}

async function buy(w: WorkloadContext, n: number): Promise<void> {
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    const { kind } = await w.client(shop).buy.outcome({ id: `b${n}`, member: `m${n % 3}` })
    if (kind === 'ok') return
    await w.sleep('300ms')
  }
}
