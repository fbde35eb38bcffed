// Tells `holdfast conform` which requests succeed, and how to count their effects.
import { probe, type ProbeContext } from 'holdfast-dev/testing'
import { loyalty } from './loyalty/contract.ts'
import { orders } from './orders/contract.ts'

async function measure({ subject, call }: ProbeContext): Promise<number> {
  return (await call(loyalty.balance, { customer: subject })).balance
}

export const probes = [
  probe(loyalty.redeem, {
    input: ({ subject, id }) => ({ orderId: id, customer: subject, points: 5 }),
    refusedInput: ({ subject, id }) => ({ orderId: id, customer: subject, points: 1_000 }),
    measure,
  }),
  probe(loyalty.balance, { input: ({ subject }) => ({ customer: subject }) }),
  probe(orders.settled, {
    input: ({ subject, id }) => ({ orderId: id, customer: subject, status: 'confirmed' as const }),
    measure,
  }),
]
