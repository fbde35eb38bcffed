/**
 * Two customers empty one account, again and again, in a hostile world.
 */
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { bank } from './contract.ts'

const TRANSFERS = 30

/** The transfers that were acknowledged. Each world begins with none. */
let acknowledged = new Set<string>()

export const scenario: Scenario = {
  // What one process keeps in its memory, a lock or a balance, the other does not know.
  instances: { bank: [1, 2] },

  workload: async (w) => {
    acknowledged = new Set()
    await w.concurrently(TRANSFERS, (n) => transfer(w, n))
  },

  always: {
    'money is neither made nor lost': async ({ sql }) => {
      const [sum] = await sql('bank')`select sum(cents)::int as cents from accounts`
      return sum?.['cents'] === 3_000
    },
    'no account is overdrawn': async ({ sql }) => {
      const overdrawn = await sql('bank')`select id from accounts where cents < 0`
      return overdrawn.length === 0
    },
  },

  finally: {
    'every acknowledged transfer is booked': async ({ sql }) => {
      const booked = new Set((await sql('bank')`select id from transfers`).map((row) => row['id']))
      return [...acknowledged].every((id) => booked.has(id))
    },
  },

  sometimes: {
    'an account is empty': async ({ sql }) => {
      const empty = await sql('bank')`select id from accounts where cents < 100`
      return empty.length > 0
    },
  },
}

/** Insists until the bank has answered: with one id, that is safe. */
async function transfer(w: WorkloadContext, n: number): Promise<void> {
  const id = `t${n}`
  const source = w.random.pick<'ada' | 'ben' | 'cleo'>(['ada', 'ben', 'cleo'])
  const target = source === 'ada' ? 'ben' : 'ada'
  const cents = 100 + w.random.integer(400)
  const ordered = { id, source, target, cents } as const
  const { kind } = await w.retryUntilResolved(() => w.client(bank).transfer.outcome(ordered))
  if (kind === 'ok') acknowledged.add(id)
}
