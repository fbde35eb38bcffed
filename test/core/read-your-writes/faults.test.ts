/**
 * The simulator's check of read-your-writes across services, with faults and with a broken wait.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Scenario, simulate } from 'holdfast-dev/sim'
import { ReplicaSet } from '../../../packages/holdfast/src/features/replicas/router.ts'
import { InboxWatcher } from '../../../packages/holdfast/src/rpc/server/receipts/inbox-watcher.ts'
import { buildBlog } from '../../support/read-model/system.ts'
import { byLevel } from '../../support/level.ts'

/** Two users post and read. `missed` counts the unmarked responses that lack the post. */
async function postAndRead(options: Partial<Scenario> & { seeds?: number }, isSharded = false) {
  const { blog, web } = buildBlog({ isSharded })
  const counts = { fresh: 0, missed: 0 }
  const { violations } = await simulate(blog, {
    seeds: byLevel({ push: 3, full: 12 }),
    ...options,
    workload: (w) =>
      w.concurrently(2, async (user) => {
        const client = w.client(web)
        for (let round = 0; round < 6; round += 1) {
          const name = `${user}-${round}`
          await w.retryUntilResolved(() => client.post.outcome({ name }))
          const read = await client.list.outcome({})
          if (read.kind === 'ok' && !read.degraded)
            counts[read.value.includes(name) ? 'fresh' : 'missed'] += 1
          await w.sleep(`${w.random.integer(500)}ms`)
        }
      }),
  })
  return { violations, ...counts }
}

for (const [name, options, isSharded] of [
  ['replicas', {}, false],
  ['a faulty broker', { broker: 'faulty' }, false],
  ['a sharded reader', {}, true],
] as const) {
  test(`with ${name} and all faults, a response has the caller's write or is marked as stale`, async () => {
    const { violations, fresh, missed } = await postAndRead(options, isSharded)

    assert.deepEqual(violations, [])
    assert.equal(missed, 0)
    assert.ok(fresh > 0)
  })
}

test('the simulator finds a query that does not wait', async (t) => {
  t.mock.method(InboxWatcher.prototype, 'findMissing', async () => new Set())
  const [found] = (await postAndRead({ seeds: 3 }, true)).violations

  assert.equal(found?.check, "feed.list reads its caller's writes")
  assert.match(found.detail, /did not see the effect of articles\.posted/)
})

test('the simulator finds a query that waits, but then reads a replica without the event', async (t) => {
  t.mock.method(ReplicaSet.prototype, 'track', (_: unknown, work: () => unknown) => work())
  const [found] = (await postAndRead({ seeds: 3, faults: ['replica-pause'] })).violations

  assert.match(found?.detail ?? '', /did not see the effect of articles\.posted/)
})
