/**
 * A step that called `abort` without `return` was ignored, and the run paid out.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { byId, database, shop, startShop } from '../kit.ts'

test('an abort that is not returned stops the run in a transaction, a step and the function', async () => {
  const paid: string[] = []
  const payout = workflow(shop, database, {
    ...byId,
    name: 'payout',
    async run(w, { id }) {
      await w.transaction('checkLimit', () => {
        if (id === 'transaction') w.abort('overLimit')
      })
      await w.step('checkFraud', async () => {
        if (id === 'step') w.abort('fraud')
      })
      if (id === 'function') w.abort('blocked')
      await w.step('pay', () => paid.push(id), { pivot: true })
    },
  })
  await using app = await startShop({ workflows: [payout] })
  for (const id of ['function', 'honest', 'step', 'transaction'])
    await app.handle((workflows) => workflows.start(payout, { id }))
  await app.settle()

  assert.deepEqual(paid, ['honest'])
  const runs = await app.handle((workflows) => workflows.list(payout))
  assert.deepEqual(
    runs?.items
      .toSorted((a, b) => a.id.localeCompare(b.id))
      .map(({ status, failure }) => failure?.code ?? status),
    ['blocked', 'completed', 'fraud', 'overLimit'],
  )
})
