import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { deliver, endpoints, setLimit } from './jobs.ts'

const work = { jobs: [deliver], migrations: new URL('./migrations/', import.meta.url) }

test("one customer's burst is spread out, and does not delay another", async (t) => {
  let posts = 0
  t.mock.method(endpoints, 'post', async () =>
    (posts += 1) === 1 ? { retryAfterSeconds: 20 } : {},
  )
  await using app = await startTestSystem(work)
  const delivered = async () =>
    (
      await app.sql(
        'worker',
      )`select count(*)::int from deliveries group by customer order by customer`
    ).map(({ count }) => count)
  for (const customer of 'aaaaaaaaaaaab') await app.jobs.enqueue(deliver, { customer, body: '' })

  await app.advance('5s')
  assert.deepEqual(await delivered(), [4, 1])
  await app.advance('25s')
  assert.deepEqual(await delivered(), [12, 1])
})

test('an endpoint that is down gets one request a minute, and then its backlog at its own rate', async (t) => {
  let [posts, isDown] = [0, true]
  t.mock.method(endpoints, 'post', async () => {
    posts += 1
    if (isDown) throw new Error('connection refused')
    return {}
  })
  await using app = await startTestSystem(work, {
    allow: { errors: [{ operation: 'worker#deliver', error: /connection refused/ }] },
  })
  for (let n = 0; n < 30; n += 1) await app.jobs.enqueue(deliver, { customer: 'a', body: '' })

  await app.advance('150s')
  assert.equal(posts, 5 + 2)
  await setLimit(app, 'a', 20)
  isDown = false
  await app.advance('1m')
  assert.equal((await app.sql('worker')`select from deliveries`).length, 20)
})
