/**
 * Deletes the rows of buckets from a shard that does not own them.
 *
 * No index finds a bucket's rows, so each table is read by block range. Each range is a short
 * transaction behind a fence. An UPDATE or a VACUUM FULL can move rows out of the ranges that are
 * still to be read, so the passes are repeated until one snapshot of all tables has no such row.
 */
import { excludeMigrations } from '../../../core/schema/migrate.ts'
import { JOIN_MOVE_LOCK } from '../../../core/db/tables/buckets.ts'
import type { Transaction } from '../../../core/db/database.ts'
import type { BucketTable } from '../routing/bucket-tables.ts'
import { readOwnership } from '../routing/ownership.ts'
import { inBuckets, readTables, type Table } from './catalog.ts'
import { MoverStopped, onShard, refusal } from './errors.ts'
import type { MoveRun } from './move-run.ts'
import type { MoverShard } from './move.ts'
import type { Participant, Phase } from './participant.ts'
import {
  markAsMove,
  pinSettings,
  SCAN_TIMEOUT_MS,
  SHORT,
  skipTriggers,
} from './statement-options.ts'

/** That is 2 MB. */
const BLOCKS_PER_RANGE = 256

const PASSES_MAX = 5

const RANGE = { timeoutMs: 60_000 }

const SELECT_MOVING = `
  select unnest(buckets) as bucket from hf.move_part where phase not in ('new', 'completed', 'reverted')`

/** The rows to delete. */
interface Rows {
  /** The ID of the move. */
  readonly id: string
  readonly shard: MoverShard
  readonly tables: readonly BucketTable[]
  readonly buckets: readonly number[]
}

/** Runs `work` in a transaction during which the shard cannot receive the buckets. */
type Fence = <T>(work: (tx: Transaction) => Promise<T>) => Promise<T>

/** Deletes the rows while the shard's part stays in `phase`. */
export async function deleteRows(run: MoveRun, shard: Participant, phase: Phase): Promise<void> {
  await deleteAll(
    { id: run.move.id, shard, tables: run.tables, buckets: run.move.buckets },
    (work) => {
      run.throwIfStopped()
      return shard.change((tx, part) => {
        if (part.phase !== phase) throw new MoverStopped('another mover has continued the move')
        return work(tx)
      }, RANGE)
    },
  )
}

/**
 * Repeats the clean-up of a finished move. It skips the buckets that the shard has received since, or
 * that another move has reserved there.
 *
 * @throws HF_MOVE_REFUSED if another move reserves one of the buckets meanwhile.
 */
export async function deleteLeftovers({ id, shard, tables, buckets: moved }: Rows): Promise<void> {
  const { name, database } = shard
  const findUnused = async (tx: Transaction): Promise<readonly number[]> => {
    await tx.query(`select count(pg_advisory_xact_lock_shared(${JOIN_MOVE_LOCK}))`)
    const moving = (await tx.query<{ bucket: number }>(SELECT_MOVING)).rows
    const present = (await readOwnership(tx)).filter(({ state }) => state !== 'moved')
    const used = new Set([...moving, ...present].map(({ bucket }) => bucket))
    return moved.filter((bucket) => !used.has(bucket))
  }
  const buckets = await onShard(name, database.transaction(SHORT, findUnused))
  if (buckets.length === 0) return
  await deleteAll({ id, shard, tables, buckets }, (work) =>
    onShard(
      name,
      database.transaction(RANGE, async (tx) => {
        const unused = new Set(await findUnused(tx))
        if (buckets.every((bucket) => unused.has(bucket))) return work(tx)
        throw refusal(`another move of these buckets has started on shard '${name}'`)
      }),
    ),
  )
}

async function deleteAll(rows: Rows, fence: Fence): Promise<void> {
  let remaining: readonly Table[] = await fence((tx) => readTables(tx, rows.tables))
  for (let pass = 0; pass < PASSES_MAX; pass += 1) {
    for (const table of remaining.toReversed()) await deleteFrom(table, rows, fence)
    remaining = await onShard(rows.shard.name, findRemaining(rows))
    if (remaining.length === 0) return
  }
  throw new Error(
    `shard '${rows.shard.name}' still has rows of the buckets in ${remaining.map(({ name }) => name).join(', ')} after ${PASSES_MAX} passes. Stop what writes them or prevents their deletion, and resume the move`,
  )
}

async function deleteFrom(table: Table, { id, buckets }: Rows, fence: Fence): Promise<void> {
  for (const leaf of table.leaves) {
    const blocks = await fence((tx) => countBlocks(tx, leaf))
    for (let block = 0; block < blocks; block += BLOCKS_PER_RANGE) {
      await fence(async (tx) => {
        await pinSettings(tx)
        await skipTriggers(tx)
        await markAsMove(tx, id)
        await tx.application.query(
          `delete from ${leaf} where ctid >= $1::tid and ctid < $2::tid and ${inBuckets(table, buckets)}`,
          [`(${block},0)`, `(${block + BLOCKS_PER_RANGE},0)`],
        )
      })
    }
  }
}

/** Returns the tables that have rows of the buckets. */
async function findRemaining({ shard, tables, buckets }: Rows): Promise<readonly Table[]> {
  // A migration that is running can still commit copies of rows that it read before their deletion.
  await shard.database.transaction({ ...RANGE, lockTimeoutMs: RANGE.timeoutMs }, excludeMigrations)
  return shard.database.transaction({ timeoutMs: SCAN_TIMEOUT_MS, readOnly: true }, async (tx) => {
    await pinSettings(tx)
    const found = await readTables(tx, tables)
    const tests = found.map(
      (table) => `exists (select from ${table.name} where ${inBuckets(table, buckets)})`,
    )
    const { rows } = await tx.application.query<{ hasRows: boolean }>(
      `select unnest(array[${tests.join(', ')}]) as "hasRows"`,
    )
    return found.filter((_, index) => rows[index]?.hasRows !== false)
  })
}

async function countBlocks(tx: Transaction, table: string): Promise<number> {
  const { rows } = await tx.query<{ blocks: number }>(
    `select (pg_relation_size($1::text::regclass) / current_setting('block_size')::int)::int as blocks`,
    [table],
  )
  return rows[0]?.blocks ?? 0
}
