/**
 * Lets the service end the cut-overs whose mover has exceeded its `maxPauseMs`, for example because
 * it was killed. Sealed buckets reopen on their source, and those that were handed over open on
 * their target. This needs no further privileges, and the move can still be resumed or reverted.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { World } from '../../../core/base/world/world.ts'
import type { MoverShard } from './move.ts'
import { finishHandOver, unseal } from './ownership-transfer.ts'
import { type MoveIdentity, Participant } from './participant.ts'

const INTERVAL_MS = 200

/**
 * Returns the function that waiting requests call. It examines each available shard at most once
 * per interval. `shards` are all shards, and the first one holds the directory.
 */
export function createCutOverRecovery(
  shards: readonly (MoverShard & { readonly isAvailable: boolean })[],
  { clock }: Pick<World, 'clock'>,
  onError: (error: unknown) => void,
): () => void {
  const dueMs = new Map<MoverShard, number>()
  // The recovery is not part of the request that happens to start it.
  const runInOwnContext = AsyncLocalStorage.snapshot()
  return () => {
    for (const shard of shards) {
      if (!shard.isAvailable || clock.monotonicMs() < (dueMs.get(shard) ?? -Infinity)) continue
      dueMs.set(shard, Infinity)
      void runInOwnContext(() => recoverStalledCutOvers(shard, shards))
        .catch(onError)
        .finally(() => dueMs.set(shard, clock.monotonicMs() + INTERVAL_MS))
    }
  }
}

/** Ends the overdue cut-overs of which `shard` is the source. @throws HF_DB_* */
export async function recoverStalledCutOvers(
  shard: MoverShard,
  shards: readonly MoverShard[],
): Promise<void> {
  const { rows } = await shard.database.query<MoveIdentity>(
    `select move_id as id, to_json(buckets) as buckets, target as "to" from hf.move_part
     where pause_ends_at < clock_timestamp() order by move_id`,
  )
  for (const move of rows) {
    const source = new Participant(shard, move, undefined)
    const [directory] = shards
    const to = shards.find(({ name }) => name === move.to)
    const phase = await unseal(source, { ifOverdue: true })
    if (phase !== 'handed-over' || to === undefined || directory === undefined) continue
    const target = new Participant(to, move, undefined)
    await finishHandOver({ source, target, directory: directory.database })
  }
}
