import assert from 'node:assert/strict'
import { test } from 'node:test'
import { subscribe } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { latency } from '../latency.ts'
import { campaign, deliver, mailer, newsletter } from './jobs.ts'

const migrations = new URL('./migrations/', import.meta.url)

test('every reader gets one mail, ten at a time', async (t) => {
  const inFlight: number[] = []
  let running = 0
  t.mock.method(mailer, 'send', async (email: string) => {
    inFlight.push((running += 1))
    await latency(1_000)
    running -= 1
    return { isAccepted: email !== '7@example.com' }
  })
  const subscriptions = [subscribe(newsletter.sent, () => {}, { subscriber: 'test' })]
  await using app = await startTestSystem({
    jobs: [deliver],
    workflows: [campaign],
    subscriptions,
    migrations,
  })
  await app.sql(
    'worker',
  )`insert into readers select n, n || '@example.com' from generate_series(1, 35) as n`
  await app.workflows.start(campaign, { id: 'may' })
  await app.advance('30s')

  assert.deepEqual([inFlight.length, Math.max(...inFlight)], [35, 10])
  assert.deepEqual(app.events(newsletter.sent), [{ id: 'may', bounced: 1 }])
})
