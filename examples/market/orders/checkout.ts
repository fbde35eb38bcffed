/**
 * The checkout workflow: an order ends paid with its stock sold, or rejected with everything undone.
 *
 * Capturing the money is the pivot. A failure up to that point compensates the earlier steps in
 * reverse order. After it, the workflow only moves forward.
 */
import { workflow } from 'holdfast'
import { edge } from 'holdfast/services'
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
  input: Order,
  id: (order) => order.orderId,
  deadline: '1h',
  retry: { maxDelay: '10s' },
  async run(w, order) {
    const { orderId, cents } = order
    await w.call('reserve', stock.reserve, order, { compensate: stock.release })
    const { chargeId } = await w.call('authorize', card.authorize, order, { compensate: card.void })
    // The reservation may have expired by now. Make it permanent before taking the money.
    await w.call('confirm', stock.confirm, order, { compensate: stock.unconfirm })
    await w.call('capture', card.capture, { ...order, chargeId }, { pivot: true })
    await w.transaction('book', async ({ tx, emit, log }) => {
      await tx
        .updateTable('orders')
        .set({ status: 'paid' })
        .where('order_id', '=', orderId)
        .execute()
      emit.paid(order)
      log.info('order paid', { orderId, cents })
    })
  },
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
