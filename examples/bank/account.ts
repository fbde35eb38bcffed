/**
 * An account is a stream of debits and credits, and its balance is computed from them.
 */
import { stream } from 'holdfast/event-sourcing'
import { z } from 'zod'
import { bank } from './contract.ts'

const OPENING_CENTS = 1_000

export const account = stream('account', {
  events: [bank.debited, bank.credited],
  initial: () => ({ cents: OPENING_CENTS }),
  evolve: ({ cents }, { type, data }) => ({
    cents: type === 'credited' ? cents + data.cents : cents - data.cents,
  }),
  // The interval is short so that simulations use snapshots.
  snapshot: { schema: z.object({ cents: z.int() }), every: 10 },
})
