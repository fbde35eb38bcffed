/**
 * What a read-your-writes query waits for, and when it reports stale data instead.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type WorkloadContext } from 'holdfast-dev/sim'
import { readerSuffix } from '../../../src/calls/positions/receipts.ts'
import { articles, buildBlog, failingNames } from '../../support/read-model/system.ts'

const { blog, feed, web } = buildBlog()
const session = { session: 'ada' }
const fresh = (...value: string[]) => ({ kind: 'ok', value, degraded: false })

async function run(workload: (w: WorkloadContext) => Promise<void>): Promise<void> {
  let hasFinished = false
  const { violations } = await simulate(blog, {
    seeds: 1,
    faults: [],
    replicaCount: { feed: 0, web: 0 },
    allow: { errors: [{ operation: 'feed<articles.posted', error: /cannot store/ }] },
    workload: async (w) => {
      await workload(w)
      hasFinished = true
    },
  })
  assert.deepEqual(violations, [])
  assert.ok(hasFinished)
}

test('it waits for a follower, but not for a delayed event or one without a subscription', () =>
  run(async (w) => {
    await w.client(articles, session).plan({ name: 'later' })
    await w.client(articles, session).revise({ name: 'a' })

    assert.deepEqual(await w.client(feed, session).list.outcome({}), fresh('a'))
  }))

test('a failing event is reported through calls and replays, to its own callers only', () =>
  run(async (w) => {
    failingNames.add('bad')
    await w.client(web).post({ name: 'bad' })
    await w.client(web, session).post({ name: 'bad' })
    const other = w.client(web)

    // The feed responds with a business error, which `web` turns into an empty list.
    assert.deepEqual(await w.client(web, session).list.outcome({}), { ...fresh(), degraded: true })
    await other.post({ name: 'a' })
    assert.deepEqual(await other.list.outcome({}), fresh('a'))

    failingNames.clear()
    await w.sleep('1m')
    assert.deepEqual(await w.client(web, session).list.outcome({}), fresh('a', 'bad'))
  }))

test('many events of one key are covered, and too many keys are reported until they expire', () =>
  run(async (w) => {
    const [writer, reader] = [w.client(articles, session), w.client(feed, session)]
    const isStale = async () => Reflect.get(await reader.list.outcome({}), 'degraded')

    await writer.post({ names: Array.from({ length: 17 }, () => 'a') })
    assert.equal(await isStale(), false)
    await writer.post({ names: Array.from({ length: 17 }, (_, index) => String(index)) })
    assert.equal(await isStale(), true)
    await w.sleep('16m')
    assert.equal(await isStale(), false)
  }))

test('forged receipts hold few places, and do not keep another caller from waiting', () =>
  run(async (w) => {
    const send = (receipts: string) =>
      w.request('feed', {
        method: 'GET',
        path: '/feed',
        headers: { 'holdfast-receipts': receipts },
      })
    let waiting = 40
    const forged = Array.from({ length: waiting }, () =>
      send('f'.repeat(32) + readerSuffix('feed')).finally(() => (waiting -= 1)),
    )
    await w.sleep('1s')
    const honest = w.client(web)
    await honest.post({ name: 'a' })

    assert.deepEqual(await honest.list.outcome({}), fresh('a'))
    assert.equal(waiting, 16)
    for (const { headers } of await Promise.all(forged))
      assert.equal(headers['holdfast-degraded'], 'stale;age=0')
    assert.match((await send('nonsense')).text, /HF_POSITION_INVALID/)
  }))
