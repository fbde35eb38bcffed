import { stub } from 'holdfast-dev/testing'
import { stripe } from './contract.ts'

export const stripeStub = stub(stripe, {
  state: () => ({ paid: new Array<string>() }),
  handlers: {
    pay: ({ input, state, refuse }) =>
      input.amount > 50_000
        ? refuse.declined({ error: { type: 'card_error' } })
        : { id: `pi_${state.paid.push(input.metadata.orderId)}` },
  },
})
