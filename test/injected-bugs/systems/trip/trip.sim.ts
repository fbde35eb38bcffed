/**
 * Six travelers compete for three seats.
 */
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { trips } from './system.ts'

const TRAVELERS = 6
const TRIES_MAX = 500

export const scenario: Scenario = {
  workload: async (w) => w.concurrently(TRAVELERS, (n) => book(w, n)),

  finally: {
    'the number of payments equals the number of reserved seats': async ({ sql }) => {
      const [purse] = await sql('purse')`select (1000 - cents) / 100 as paid from purse`
      const [seats] = await sql('seats')`select count(*)::int as taken from seat`
      return purse?.['paid'] === seats?.['taken']
    },
    'the confirmed bookings match the reserved seats': async ({ sql }) => {
      const confirmed = await sql('trips')`select id from booked where seated order by id`
      const taken = await sql('seats')`select id from seat order by id`
      return JSON.stringify(confirmed) === JSON.stringify(taken)
    },
  },
}

async function book(w: WorkloadContext, n: number): Promise<void> {
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    const { kind } = await w.client(trips).book.outcome({ id: `t${n}` })
    if (kind === 'ok') return
    await w.sleep('200ms')
  }
}
