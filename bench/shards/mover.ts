/** Moves one bucket back and forth in a process of its own, as the CLI does. Arguments: the URLs of both shards. */
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { openDurableDatabase } from '../../src/extensions/quorum/quorum-database.ts'
import { createMover } from '../../src/extensions/sharding/moves/mover.ts'
import { bucketOf } from '../../src/extensions/sharding/routing/bucket.ts'
import { readDirectory } from '../../src/extensions/sharding/routing/ownership.ts'
import { serve } from '../method/child.ts'
import { MIB } from '../method/usage.ts'
import { database, MOVED_CUSTOMER, shardedService } from './service.ts'

const MEMORY_SAMPLE_MS = 20

const [, , firstUrl = '', secondUrl = ''] = process.argv
const world = nodeWorld(httpNetwork())
const open = (name: string, url: string) => ({
  name,
  database: openDurableDatabase(connectPostgres({ url, poolSize: 4 }), world, database),
  replicationUrl: url,
})
const first = open('a', firstUrl)
const mover = createMover({ service: shardedService, world, shards: [first, open('b', secondUrl)] })
const bucket = bucketOf(database.sharding, MOVED_CUSTOMER)

serve({
  /** Returns the position of the shard that owns the bucket. */
  async owner() {
    return { index: (await readOwner()) === 'a' ? 0 : 1 }
  },
  async move() {
    let rss = process.memoryUsage.rss()
    const timer = setInterval(
      () => (rss = Math.max(rss, process.memoryUsage.rss())),
      MEMORY_SAMPLE_MS,
    )
    const to = (await readOwner()) === 'a' ? 'b' : 'a'
    const { id } = await mover.start({ buckets: [bucket], to, method: 'logical' })
    const { status, error, pauseMs } = await mover.run(id)
    clearInterval(timer)
    if (status !== 'completed' || pauseMs === undefined) throw new Error(`${status}: ${error}`)
    return { pauseMs, moverMib: rss / MIB }
  },
})

async function readOwner(): Promise<string | undefined> {
  return (await readDirectory(first.database))[bucket]?.shard
}
