import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { payments, subscription } from './jobs.ts'

const migrations = new URL('./migrations/', import.meta.url)

test('a subscription is charged once a month until it is canceled', async (t) => {
  const days = new Map<string, string>()
  t.mock.method(payments, 'charge', async (_: number, id: string) => {
    days.set(id, new Date().toISOString().slice(5, 10))
    return { id, isPaid: true }
  })
  await using app = await startTestSystem({ workflows: [subscription], migrations })
  await app.workflows.start(subscription, { id: 'ada', cents: 900, dueAt: app.now() })
  await app.advance('100d')
  await app.workflows.cancel(subscription, 'ada')
  await app.advance('100d')

  assert.deepEqual([...days.values()], ['01-05', '02-01', '03-01', '04-01'])
  assert.equal((await app.sql('worker')`select from invoices`).length, 4)
})
