import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { remind, setReminder, stopReminder } from './jobs.ts'

const migrations = new URL('./migrations/', import.meta.url)

test('each customer is reminded at their own time, until they change or stop it', async () => {
  await using app = await startTestSystem({ jobs: [remind], migrations })

  await setReminder(app, 'ada', { hour: 9, timeZone: 'Europe/Berlin' })
  await setReminder(app, 'bob', { hour: 9, timeZone: 'America/New_York' })
  await app.advance('1d')
  await setReminder(app, 'ada', { hour: 18, timeZone: 'Europe/Berlin' })
  await stopReminder(app, 'bob')
  await app.advance('2d')

  const sent = await app.sql('worker')`
    select customer_id, to_char(due_at at time zone 'UTC', 'Dy HH24:MI') as utc from reminder order by due_at`
  assert.deepEqual(sent, [
    { customer_id: 'ada', utc: 'Mon 08:00' },
    { customer_id: 'bob', utc: 'Mon 14:00' },
    { customer_id: 'ada', utc: 'Tue 17:00' },
    { customer_id: 'ada', utc: 'Wed 17:00' },
  ])
})
