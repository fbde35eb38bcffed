/**
 * The stub of the bank. It has no handler for `balance`.
 */
import { stub } from 'holdfast-dev/testing'
import { bank } from './bank.ts'

export const bankStub = stub(bank, {
  state: () => ({ charged: new Array<number>(), outages: 0 }),
  handlers: {
    charge: ({ input, state, refuse }) => {
      if (state.outages > 0) {
        state.outages -= 1
        return new Response(null, { status: 503 })
      }
      if (input.cents > 1_000) return refuse.declined({ code: 'declined' })
      return { number: state.charged.push(input.cents) }
    },
  },
})
