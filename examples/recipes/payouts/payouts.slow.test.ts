import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { bank, batch, mailer, payout, sendBalance } from './jobs.ts'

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

test('several changes of a balance by another program send one mail', async (t) => {
  const sent = t.mock.method(mailer, 'sendBalance')
  await using app = await startTestSystem({ jobs: [sendBalance] })
  const sql = app.sql('worker')
  await sql`create table balances (seller, cents) as values ('ada', 500), ('bob', 500)`
  const trigger = readFileSync(new URL('trigger.sql', import.meta.url), 'utf8')
  for (const text of trigger.split('\n\n')) await sql(Object.assign([text], { raw: [text] }))

  for (const cents of [600, 700])
    await sql`update balances set cents = ${cents} where seller = 'ada'`
  await app.advance('1m')
  await app.settle()

  assert.deepEqual(
    sent.mock.calls.map((call) => call.arguments[0]),
    ['ada'],
  )
})
