import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { bank, batch, payout } from './jobs.ts'

test('only the seller whose payment is declined gets the balance back', async (t) => {
  t.mock.method(bank, 'pay', async ({ seller }: { seller: string }) => ({
    isPaid: seller === 'ada',
  }))
  await using app = await startTestSystem({ workflows: [batch, payout] })
  await app.sql(
    'worker',
  )`create table balances (seller, cents) as values ('ada', 500), ('bob', 500)`
  const payouts = ['ada', 'bob'].map((seller) => ({ id: `may/${seller}`, seller, cents: 500 }))
  await app.workflows.start(batch, { id: 'may', payouts })
  await app.settle()

  assert.deepEqual((await app.workflows.get(batch, 'may'))?.result, ['paid', 'declined'])
  assert.deepEqual(await app.sql('worker')`select cents from balances order by seller`, [
    { cents: 0 },
    { cents: 500 },
  ])
})
