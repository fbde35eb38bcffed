/**
 * An abort in the transaction that ended a step compensated the run, but committed the writes and the events.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { byId, database, log, shop, startShop } from './kit.ts'

const payment = workflow(shop, database, {
  ...byId,
  name: 'payment',
  async run(w, { id }) {
    const cents = await w.step('quote', () => (id === 'cheap' ? 30 : 80))
    await w.transaction(
      'pay',
      async ({ tx, emit }) => {
        await log(tx, `debit ${id}`)
        emit.paid({ id })
        if (cents > 50) w.abort('insufficient')
      },
      { pivot: true },
    )
  },
})

test('an abort inside a pivot transaction rolls back its writes and its events', async () => {
  await using app = await startShop({ workflows: [payment] })
  for (const id of ['cheap', 'expensive'])
    await app.handle((workflows) => workflows.start(payment, { id }))
  await app.settle()

  const runs = await app.handle((workflows) => workflows.list(payment))
  assert.partialDeepStrictEqual(
    runs?.items.toSorted((a, b) => a.id.localeCompare(b.id)),
    [
      { id: 'cheap', status: 'completed' },
      { id: 'expensive', status: 'compensated', failure: { code: 'insufficient' } },
    ],
  )
  assert.deepEqual(await app.lines(), ['debit cheap'])
  assert.deepEqual(app.events(shop.paid), [{ id: 'cheap' }])
})
