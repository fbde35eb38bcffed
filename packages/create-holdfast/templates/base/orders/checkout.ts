import { edge, workflow } from 'holdfast'
import { z } from 'zod'
import { inventory } from '../inventory/contract.ts'
import { payments } from '../payments/contract.ts'
import { Order, orders } from './contract.ts'
import { database, setStatus } from './database.ts'

// An edge declares which operations this service calls. Its deadline includes retries.
export const toInventory = edge(inventory, { only: ['reserve', 'release'], deadline: '3s' })
export const toPayments = edge(payments, {
  only: ['charge'],
  deadline: '5s',
  firstAttemptTimeout: '3s',
})

/** Either completes every step or undoes those that ran, even across crashes and deploys. */
export const checkout = workflow(orders, database, {
  name: 'checkout',
  state: Order.extend({ totalCents: z.int().default(0) }),
  id: (order) => order.orderId,
  steps: (steps) =>
    steps
      .call('reserve', toInventory.reserve, {
        input: ({ state: { orderId, sku, quantity } }) => ({ orderId, sku, quantity }),
        save: ({ output }) => ({ totalCents: output.totalCents }),
        compensate: toInventory.release,
      })
      // Once the pivot has succeeded, nothing is undone, and later steps are retried until they succeed.
      .pivot('charge', toPayments.charge, {
        input: ({ state }) => ({ orderId: state.orderId, cents: state.totalCents }),
      })
      .local('confirm', async ({ tx, id }) => {
        await setStatus(tx, id, 'confirmed', null)
      }),
  onCompensated: async ({ tx, id, failure }) => {
    await setStatus(tx, id, 'canceled', failure.code ?? failure.reason)
  },
})
