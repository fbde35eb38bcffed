/**
 * Reads how many buckets each shard of a service owns, and which moves are unfinished.
 */
import type { Database } from '../../core/db/database.ts'
import { isUnfinished } from './rebalancing/operator.ts'
import { listMoves } from './moves/move-store.ts'
import type { Move } from './moves/move.ts'
import type { DirectorySnapshot } from '../../services/metrics/snapshot.ts'

const SELECT_BUCKETS = 'select shard, count(*)::int as buckets from hf.shard_route group by shard'

/** Measures the first shard. @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureDirectory(
  database: Database,
  timeoutMs: number,
): Promise<DirectorySnapshot> {
  return database.transaction({ timeoutMs, readOnly: true }, async (tx) => {
    const { rows } = await tx.query<{ shard: string; buckets: number }>(SELECT_BUCKETS)
    const unfinished = (await listMoves(tx)).filter(isUnfinished)
    const count = (status: Move['status']): number =>
      unfinished.filter((move) => move.hasMover && move.status === status).length
    const interrupted = unfinished.filter(({ hasMover }) => !hasMover).length
    return {
      buckets: Object.fromEntries(rows.map(({ shard, buckets }) => [shard, buckets])),
      moves: { running: count('running'), reverting: count('reverting'), interrupted },
    }
  })
}
