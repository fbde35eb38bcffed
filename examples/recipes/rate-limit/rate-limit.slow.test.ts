import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replace } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { endpoints, recipe, webhooks } from './system.ts'

test("one customer's burst is spread out, and does not delay another", async () => {
  let posts = 0
  const post = async () => ((posts += 1) === 1 ? { retryAfterSeconds: 20 } : {})
  await using app = await startTestSystem(recipe, {
    replacements: [replace(endpoints, () => ({ post }))],
  })
  const delivered = async () =>
    (
      await app.sql(
        'webhooks',
      )`select count(*)::int from deliveries group by customer order by customer`
    ).map(({ count }) => count)
  for (const customer of 'aaaaaaaaaaaab') await app.client(webhooks).publish({ customer, body: '' })

  await app.advance('5s')
  assert.deepEqual(await delivered(), [4, 1])
  await app.advance('25s')
  assert.deepEqual(await delivered(), [12, 1])
})

test('an endpoint that is down gets one request a minute, and then its backlog at its own rate', async () => {
  let [posts, isDown] = [0, true]
  const post = async () => {
    posts += 1
    if (isDown) throw new Error('connection refused')
    return {}
  }
  await using app = await startTestSystem(recipe, {
    replacements: [replace(endpoints, () => ({ post }))],
    allow: { errors: [{ operation: 'webhooks#deliver', error: /connection refused/ }] },
  })
  for (let n = 0; n < 30; n += 1) await app.client(webhooks).publish({ customer: 'a', body: '' })

  await app.advance('150s')
  assert.equal(posts, 5 + 2)
  await app.client(webhooks).setLimit({ customer: 'a', perMinute: 20 })
  isDown = false
  await app.advance('1m')
  assert.equal((await app.sql('webhooks')`select from deliveries`).length, 20)
})
