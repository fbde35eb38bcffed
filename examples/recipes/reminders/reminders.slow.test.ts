import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { recipe, reminders } from './system.ts'

test('each customer is reminded at their own time, until they change or stop it', async () => {
  await using app = await startTestSystem(recipe)
  const client = app.client(reminders)

  await client.set({ customerId: 'ada', hour: 9, timeZone: 'Europe/Berlin' })
  await client.set({ customerId: 'bob', hour: 9, timeZone: 'America/New_York' })
  await app.advance('1d')
  await client.set({ customerId: 'ada', hour: 18, timeZone: 'Europe/Berlin' })
  await client.stop({ customerId: 'bob' })
  await app.advance('2d')

  const sent = await app.sql('reminders')`
    select customer_id, to_char(due_at at time zone 'UTC', 'Dy HH24:MI') as utc from reminder order by due_at`
  assert.deepEqual(sent, [
    { customer_id: 'ada', utc: 'Mon 08:00' },
    { customer_id: 'bob', utc: 'Mon 14:00' },
    { customer_id: 'ada', utc: 'Tue 17:00' },
    { customer_id: 'ada', utc: 'Wed 17:00' },
  ])
})
