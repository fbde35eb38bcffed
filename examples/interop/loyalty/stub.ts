// Replaces service.py in tests and simulations, and in `holdfast dev` without HOLDFAST_URL_LOYALTY.
import { stub } from 'holdfast-dev/testing'
import { loyalty } from './contract.ts'

const WELCOME_POINTS = 100

export const loyaltyStub = stub(loyalty, {
  state: () => new Map<string, number>(),
  handlers: {
    redeem: ({ input: { customer, points }, state, refuse }) => {
      const balance = state.get(customer) ?? WELCOME_POINTS
      if (balance < points) return refuse.tooFewPoints({ balance })
      state.set(customer, balance - points)
      return { balance: balance - points }
    },
    refund: ({ input: { customer, points }, state }) => {
      state.set(customer, (state.get(customer) ?? WELCOME_POINTS) + points)
    },
    balance: ({ input, state }) => ({ balance: state.get(input.customer) ?? WELCOME_POINTS }),
  },
})
