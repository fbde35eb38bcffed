/**
 * J5: a saga undoes a debit although the payment has gone out. The tests run in virtual time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'

/** The bank pays, its response is lost, and the seller cancels the payout. Returns the movements of money. */
async function payOut(
  options: { readonly pivot?: never } | { readonly pivot: true },
  canceledAfter: '5s' | '15s',
): Promise<string[]> {
  const ledger: string[] = []
  const keys = new Set<string>()
  const pay = ({ idempotencyKey }: { readonly idempotencyKey: string }): void => {
    if (keys.has(idempotencyKey)) return
    keys.add(idempotencyKey)
    ledger.push('paid')
    throw new Error('The response was lost.')
  }
  const transfer = workflow({
    name: 'transfer',
    id: (id: string) => id,
    retry: ['10s'],
    async run(w) {
      await w.step('pay', pay, options)
      await w.sleep('settlement', '10s')
    },
  })
  const payout = workflow({
    name: 'payout',
    id: (id: string) => id,
    async run(w, id) {
      await w.step('debit', () => ledger.push('debited'), {
        compensate: () => ledger.push('refunded'),
      })
      await w.child('transfer', transfer, id)
    },
  })
  await using app = await startTestSystem(
    { workflows: [payout, transfer] },
    { allow: { errors: [{ operation: 'worker:transfer/pay', error: /response was lost/ }] } },
  )
  await app.workflows.start(payout, 'p1')
  await app.advance(canceledAfter)
  await app.workflows.cancel(payout, 'p1')
  await app.advance('20s')
  return ledger
}

test('without a pivot, a cancellation after the payment has succeeded refunds the seller', async () => {
  assert.deepEqual(await payOut({}, '15s'), ['debited', 'paid', 'refunded'])
})

test("with a pivot in the child, the parent waits for the payment's outcome and refunds nothing", async () => {
  assert.deepEqual(await payOut({ pivot: true }, '5s'), ['debited', 'paid'])
})
