import assert from 'node:assert/strict'
import { after, beforeEach, suite, test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { jobSystem, work } from '../sim/job-system.ts'

const app = await startTestSystem(jobSystem, {
  allow: { errors: [{ operation: 'work#index', error: /is down/ }] },
})
const client = app.client(work)
const countFinished = async (): Promise<number> =>
  (await app.sql('work')`select id from seen`).length

suite('jobs in the test kit', () => {
  beforeEach(() => app.reset())
  after(() => app.stop())

  test('settle waits for a job that is running', async () => {
    await client.nap({ count: 2, ms: 1_000 })
    await app.settle()
    assert.equal(await countFinished(), 1)
  })

  test('settle waits for a job that follows another with its unique key', async () => {
    await client.index({ ms: 20_000 })
    await app.advance('1s')
    await client.index({ ms: 0 })
    await app.settle()
    assert.equal(await countFinished(), 2)
  })

  test('settle waits for a batch that is not full', async () => {
    await client.flush({ ids: ['a', 'b'] })
    await client.flush({ ids: ['c'] })
    await app.settle()
    assert.deepEqual(await app.sql('work')`select id from seen`, [{ id: 'a,b,c' }])
  })

  test('settle reports a job that always throws, and advance uses up its attempts', async () => {
    await client.index({ ms: -1 })
    await assert.rejects(
      app.settle(),
      /is retrying its function .*the index is down.*use `advance`/,
    )
    await app.advance('2d')
    assert.deepEqual(await app.sql('work')`select status, failures from hf.job`, [
      { status: 'failed', failures: 34 },
    ])
  })

  test('advance skips the sleep of a job while another waits for its slot', async () => {
    await client.nap({ count: 1, ms: 3_600_000 })
    await client.nap({ count: 1, ms: 3_600_000 })
    await app.advance('119m')
    assert.equal(await countFinished(), 1)
    await app.advance('2m')
    assert.equal(await countFinished(), 2)
  })

  test('jobs start after their delay and within their rate, and settle waits for neither', async () => {
    await client.send({ to: ['b', 'c', 'a', 'a', 'a', 'a', 'a', 'a', 'a'] })
    await app.settle()
    await app.advance('181m')
    await app.settle()
    assert.equal(await countFinished(), 7)
  })

  test('a workflow repeats every month', async () => {
    await client.start({ id: 'billing' })
    await app.advance('125d')
    assert.equal(await countFinished(), 5)
  })

  test('a bug in a job fails the test', async () => {
    await assert.rejects(
      client.nap({ count: -1, ms: 0 }).then(() => app.settle()),
      /negative count/,
    )
  })
})
