import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replace } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { billing, payments, recipe } from './system.ts'

test('a subscription is charged once a month until it is canceled', async () => {
  const days = new Map<string, string>()
  const charge = async (_: number, id: string) => {
    days.set(id, new Date().toISOString().slice(5, 10))
    return { id, isPaid: true }
  }
  await using app = await startTestSystem(recipe, {
    replacements: [replace(payments, () => ({ charge }))],
  })
  await app.client(billing).subscribe({ id: 'ada', cents: 900 })
  await app.advance('100d')
  await app.client(billing).cancel({ id: 'ada' })
  await app.advance('100d')

  assert.deepEqual([...days.values()], ['01-05', '02-01', '03-01', '04-01'])
  assert.equal((await app.sql('billing')`select from invoices`).length, 4)
})
