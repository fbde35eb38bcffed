import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeClock, nodeTimers } from '../../../core/base/world/node.ts'
import type { Database } from '../../../core/db/database.ts'
import type { BucketOwnership } from './ownership.ts'
import { type RouteSource, RouteTable } from './route-table.ts'

test('routes-never-lose-epochs: a route goes back to an earlier owner only if the later one was restored too', async () => {
  const records = new Map<string, readonly BucketOwnership[]>([
    ['a', [{ bucket: 0, state: 'moved', epoch: 1 }]],
    ['b', [{ bucket: 0, state: 'owned', epoch: 2 }]],
  ])
  const sources = ['a', 'b'].map((name): RouteSource => {
    const query = async (text: string) => ({
      rows: text.includes('hf.shard_bucket') ? records.get(name) : [],
    })
    // The table only runs queries.
    return { name, isAvailable: true, database: { query } as unknown as Database }
  })
  const table = new RouteTable(sources, { clock: nodeClock, timers: nodeTimers })
  const findOwner = async (): Promise<string | undefined> => {
    await table.refresh()
    await table.refresh()
    return table.get(0)?.shard
  }
  assert.equal(await findOwner(), 'b')

  records.set('a', [{ bucket: 0, state: 'owned', epoch: 1 }])
  assert.equal(await findOwner(), 'b')
  records.set('b', [])
  assert.equal(await findOwner(), 'a')
})
