import { workflow } from 'holdfast'
import { edge } from 'holdfast/services'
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
  input: Order,
  id: (order) => order.orderId,
  async run(w, { orderId, sku, quantity }) {
    const { totalCents } = await w.call(
      'reserve',
      toInventory.reserve,
      { orderId, sku, quantity },
      { compensate: toInventory.release },
    )
    // Once the pivot has succeeded, nothing is undone, and later steps are retried until they succeed.
    await w.call('charge', toPayments.charge, { orderId, cents: totalCents }, { pivot: true })
    await w.transaction('confirm', ({ tx }) => setStatus(tx, orderId, 'confirmed', null))
  },
  onCompensated: async ({ tx, id, failure }) => {
    await setStatus(tx, id, 'canceled', failure.code ?? failure.reason)
  },
})
