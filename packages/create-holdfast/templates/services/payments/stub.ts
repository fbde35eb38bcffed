import { stub } from 'holdfast-dev/testing'
import { payments } from './contract.ts'

export const paymentsStub = stub(payments, {
  state: () => ({ charges: new Array<{ orderId: string; cents: number }>() }),
  handlers: {
    charge: ({ input, state, refuse }) => {
      if (input.cents > 50_000) return refuse.declined({ reason: 'over the limit' })
      state.charges.push(input)
      return { chargeId: `ch_${state.charges.length}` }
    },
  },
})
