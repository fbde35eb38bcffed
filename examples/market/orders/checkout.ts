/**
 * The checkout workflow: an order ends paid with its stock sold, or rejected with everything undone.
 *
 * Capturing the money is the pivot. A failure up to that point compensates the earlier steps in
 * reverse order. After it, the workflow only moves forward.
 */
import { edge, workflow } from 'holdfast'
import { z } from 'zod'
import { inventory } from '../inventory/contract.ts'
import { payments } from '../payments/contract.ts'
import { Order, orders, Reason } from './contract.ts'
import { database } from './database.ts'

export const stock = edge(inventory, {
  only: ['reserve', 'release', 'confirm', 'unconfirm'],
  deadline: '2s',
})
export const card = edge(payments, { only: ['authorize', 'void', 'capture'], deadline: '6s' })

export const checkout = workflow(orders, database, {
  name: 'checkout',
  state: Order.extend({ chargeId: z.string().default('') }),
  id: (order) => order.orderId,
  timeout: '1h',
  retry: { maxDelay: '10s' },
  steps: (steps) =>
    steps
      .call('reserve', stock.reserve, { input: ({ state }) => state, compensate: stock.release })
      .call('authorize', card.authorize, {
        input: ({ state }) => state,
        save: ({ output }) => ({ chargeId: output.chargeId }),
        compensate: card.void,
      })
      // The reservation may have expired by now. Make it permanent before taking the money.
      .call('confirm', stock.confirm, { input: ({ state }) => state, compensate: stock.unconfirm })
      .pivot('capture', card.capture, { input: ({ state }) => state })
      .local('book', async ({ tx, id, state, emit, log }) => {
        await tx.updateTable('orders').set({ status: 'paid' }).where('order_id', '=', id).execute()
        emit.paid(state)
        log.info('order paid', { orderId: id, cents: state.cents })
      }),
  onCompensated: async ({ tx, id, failure, log }) => {
    // A timeout or an operator's cancellation has no business error code.
    const reason = Reason.catch('canceled').parse(failure.code)
    log.info('order rejected', { orderId: id, reason })
    await tx
      .updateTable('orders')
      .set({ status: 'rejected', reason })
      .where('order_id', '=', id)
      .execute()
  },
})
