/**
 * The simulator's check of read-your-writes across services, with faults and with a broken wait.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Scenario, simulate } from 'holdfast-dev/sim'
import { ReplicaSet } from '../../../src/extensions/replicas/router.ts'
import { InboxWatcher } from '../../../src/services/server/receipts/inbox-watcher.ts'
import { byLevel } from '../../support/level.ts'
import { buildBlog } from '../../support/read-model/system.ts'
import { assertProtected, findFailure, findProtectedRun } from '../../support/seeds.ts'

/** Two users post and read. `missed` counts the unmarked responses that lack the post. */
async function postAndRead(
  options: Partial<Scenario> & { seeds: readonly number[] },
  isSharded = false,
) {
  const { blog, web } = buildBlog({ isSharded })
  const counts = { fresh: 0, missed: 0 }
  const result = await simulate(blog, {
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
  return { ...result, ...counts }
}

for (const [name, options, isSharded, recorded] of [
  ['replicas', {}, false, 3],
  ['a faulty broker', { broker: 'faulty' }, false, 3],
  ['a sharded reader', {}, true, 3],
] as const) {
  test(`with ${name} and all faults, a response has the caller's write or is marked as stale`, async () => {
    await findProtectedRun(
      {
        recorded,
        searchUpTo: 12,
        isReached: ({ fresh, faultsFired }) => fresh > 0 && 'crash' in faultsFired,
      },
      async (seeds: readonly number[]) => {
        const result = await postAndRead({ ...options, seeds }, isSharded)
        assert.equal(result.missed, 0)
        return result
      },
    )
  })
}

test('the simulator finds a query that does not wait', async (t) => {
  t.mock.method(InboxWatcher.prototype, 'findMissing', async () => new Set())
  const { violations } = await findFailure(
    { recorded: 3, searchUpTo: byLevel({ push: 12, full: 3 }) },
    (seeds) => postAndRead({ seeds }, true),
  )
  const [found] = violations

  assert.equal(found?.check, "feed.list reads its caller's writes")
  assert.match(found.detail, /did not see the effect of articles\.posted/)
})

test('the simulator finds a query that waits, but then reads a replica without the event', async (t) => {
  t.mock.method(ReplicaSet.prototype, 'track', (_: unknown, work: () => unknown) => work())
  const { violations } = await findFailure(
    { recorded: 1, searchUpTo: byLevel({ push: 12, full: 3 }) },
    (seeds) => postAndRead({ seeds, faults: ['replica-pause'] }),
  )
  const [found] = violations

  assert.ok(found)
  assert.match(found.detail, /did not see the effect of articles\.posted/)

  t.mock.restoreAll()
  const faults = ['replica-pause'] as const
  assertProtected(await postAndRead({ seeds: [found.seed], faults }), faults)
})
