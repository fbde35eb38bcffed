/**
 * Deletes the rows of buckets from a shard that does not own them.
 *
 * No index finds a bucket's rows, so each table is read once, by block range. Each range is a short
 * transaction behind the move's fence.
 */
import type { Transaction } from '../../../db/index.ts'
import { inBuckets, readTables } from './catalog.ts'
import { MoverStopped } from './errors.ts'
import type { MoveRun } from './move-run.ts'
import type { Participant, Phase } from './participant.ts'
import { markAsMove, pinSettings, skipTriggers } from './statement-options.ts'

/** That is 2 MB. */
const BLOCKS_PER_RANGE = 256

/** Deletes the rows while the shard's part stays in `phase`. */
export async function deleteRows(run: MoveRun, shard: Participant, phase: Phase): Promise<void> {
  const change = <T>(work: (tx: Transaction) => Promise<T>): Promise<T> =>
    shard.change(
      async (tx, part) => {
        if (part.phase !== phase) throw new MoverStopped('another mover has continued the move')
        await pinSettings(tx)
        return work(tx)
      },
      { timeoutMs: 60_000 },
    )
  const tables = await change((tx) => readTables(tx, run.tables))
  for (const table of tables.toReversed()) {
    const condition = inBuckets(table, run.move.buckets)
    for (const leaf of table.leaves) {
      // VACUUM FULL can move rows into a range that was already read, and changes the file.
      let read: Storage | undefined
      for (;;) {
        const storage = await change((tx) => readStorage(tx, leaf))
        if (storage.file === read?.file || storage.blocks === 0) break
        for (let block = 0; block < storage.blocks; block += BLOCKS_PER_RANGE) {
          run.throwIfStopped()
          await change(async (tx) => {
            await skipTriggers(tx)
            await markAsMove(tx, run.move.id)
            await tx.application.query(
              `delete from ${leaf} where ctid >= $1::tid and ctid < $2::tid and ${condition}`,
              [`(${block},0)`, `(${block + BLOCKS_PER_RANGE},0)`],
            )
          })
        }
        read = storage
      }
    }
  }
}

interface Storage {
  readonly file: string
  readonly blocks: number
}

async function readStorage(tx: Transaction, table: string): Promise<Storage> {
  const { rows } = await tx.query<Storage>(
    `select pg_relation_filenode($1::text::regclass)::text as file,
       (pg_relation_size($1::text::regclass) / current_setting('block_size')::int)::int as blocks`,
    [table],
  )
  return rows[0] ?? { file: '', blocks: 0 }
}
