import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replace } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { webhooks } from './contract.ts'
import { endpoints } from './deliver.ts'
import { hooks } from './system.ts'

/** Starts the system for one user. Endpoints on the host `down` respond with a 503. */
async function start() {
  const attempts: { host: string; atMs: number }[] = []
  const respond = async (url: unknown): Promise<Response> => {
    const { host } = new URL(String(url))
    attempts.push({ host, atMs: Date.now() })
    return new Response(null, { status: host === 'down' ? 503 : 204 })
  }
  const app = await startTestSystem(hooks, {
    environment: { BETTER_AUTH_SECRET: crypto.randomUUID(), BETTER_AUTH_URL: 'http://localhost' },
    replacements: [replace(endpoints, () => respond)],
    allow: { errors: [{ operation: 'webhooks#deliver', error: /503/ }] },
  })
  await app.sql('webhooks')`insert into "user" values ('ada', 'Ada', 'ada@example.com', true)`
  const secondsAt = (wanted: string): number[] =>
    attempts
      .filter(({ host }) => host === wanted)
      .map(({ atMs }, _, [first]) => (atMs - (first?.atMs ?? 0)) / 1_000)
  return { app, ada: app.client(webhooks, { principal: { id: 'ada' } }), secondsAt }
}

const message = { type: 'invoice.paid', data: {} }

test('a failing delivery follows the retry schedule, and then shows why it has failed', async (t) => {
  const { app, ada, secondsAt } = await start()
  t.after(() => app.stop())
  await ada.addEndpoint({ url: 'https://down' })
  const sent = await ada.send(message)
  await app.advance('2d')

  const minutes = secondsAt('down').map((each) => Math.round(each / 60))
  assert.deepEqual(minutes, [0, 0, 5, 35, 155, 455, 1_055, 1_655])
  const [delivery] = await ada.deliveries(sent)
  assert.equal(delivery?.status, 'failed')
  assert.match(delivery.error ?? '', /503/)
})

test('each endpoint has its own breaker and its own rate', async (t) => {
  const { app, ada, secondsAt } = await start()
  t.after(() => app.stop())
  await ada.addEndpoint({ url: 'https://down' })
  await ada.addEndpoint({ url: 'https://slow', perSecond: 1 })
  await ada.addEndpoint({ url: 'https://fast' })
  for (let count = 0; count < 30; count += 1) await ada.send(message)
  await app.advance('45s')

  assert.ok(secondsAt('down').length < 10, `${secondsAt('down').length} attempts`)
  assert.ok((secondsAt('slow')[29] ?? 0) >= 29)
  assert.ok((secondsAt('fast')[29] ?? Infinity) < 10)
})
