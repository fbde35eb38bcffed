/**
 * Deletes the target's own copies of the buckets' seed rows (`routing/seed-rows.ts`), which the
 * source's rows replace.
 */
import { isSeedRow } from '../routing/seed-rows.ts'
import { inBuckets, readTables } from './catalog.ts'
import type { MoveRun } from './move-run.ts'
import { markAsMove, pinSettings, SCAN_TIMEOUT_MS, skipTriggers } from './statement-options.ts'

/** It can be repeated after the copy has begun, because no copied row is a seed row. */
export async function deleteSeedRows({ target, tables, move }: MoveRun): Promise<void> {
  const own = tables.filter(({ isFramework }) => !isFramework)
  await target.change(
    async (tx, { phase, wasMigrated }) => {
      if (phase !== 'prepared' || wasMigrated) return
      await pinSettings(tx)
      await skipTriggers(tx)
      await markAsMove(tx, move.id)
      for (const table of (await readTables(tx, own)).toReversed()) {
        await tx.application.query(
          `delete from ${table.name} where ${isSeedRow(tx)} and ${inBuckets(table, move.buckets)}`,
        )
      }
    },
    { timeoutMs: SCAN_TIMEOUT_MS },
  )
}
