/**
 * C10: a read model in another service misses the user's own write.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Freshness } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { articles, buildBlog } from '../support/read-model/system.ts'

const ROUNDS = 10

/** Posts and reads at once, and counts the reads that have the new article. */
async function countFreshReads(freshness: Freshness): Promise<number> {
  const { backend, feed } = buildBlog({ freshness })
  let fresh = 0
  const { violations } = await simulate(backend, {
    seeds: 1,
    faults: [],
    replicaCount: freshness === 'primary' ? {} : { feed: 0 },
    workload: async (w) => {
      const writer = w.client(articles, { session: 'ada' })
      const reader = w.client(feed, { session: 'ada' })
      for (let round = 0; round < ROUNDS; round += 1) {
        await writer.post({ names: [`article ${round}`] })
        const read = await reader.list.outcome({})
        if (read.kind === 'ok' && !read.degraded && read.value.length > round) fresh += 1
      }
    },
  })
  assert.deepEqual(violations, [])
  return fresh
}

test("a query on the read model's primary misses the caller's write", async () => {
  assert.ok((await countFreshReads('primary')) < ROUNDS / 2)
})

test('a read-your-writes query sees every write', async () => {
  assert.equal(await countFreshReads('read-your-writes'), ROUNDS)
})
