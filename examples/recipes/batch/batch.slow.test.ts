import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replace } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { latency } from '../latency.ts'
import { mailer, newsletter, recipe } from './system.ts'

test('every reader gets one mail, ten at a time', async () => {
  const inFlight: number[] = []
  let running = 0
  const send = async (email: string) => {
    inFlight.push((running += 1))
    await latency(1_000)
    running -= 1
    return { isAccepted: email !== '7@example.com' }
  }
  await using app = await startTestSystem(recipe, {
    replacements: [replace(mailer, () => ({ send }))],
  })
  await app.sql(
    'newsletter',
  )`insert into readers select n, n || '@example.com' from generate_series(1, 35) as n`
  await app.client(newsletter).send({ id: 'may' })
  await app.advance('30s')

  assert.deepEqual([inFlight.length, Math.max(...inFlight)], [35, 10])
  assert.deepEqual(app.events(newsletter.sent), [{ id: 'may', bounced: 1 }])
})
