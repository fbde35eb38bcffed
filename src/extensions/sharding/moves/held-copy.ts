/**
 * The method `'held'`: copies and verifies the rows while the buckets are sealed.
 *
 * A row travels as its text form, which PostgreSQL reads back exactly. The target inserts everything
 * in one transaction, so it has all the rows or none. The mover holds one batch at a time.
 */
import { OPTIMIZATION_FENCE } from '../../../core/db/planner-hints.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import type { Deadline } from '../../../core/base/time/deadline.ts'
import { inBuckets, readTables, type Table } from './catalog.ts'
import { deleteRows } from './delete-rows.ts'
import { describeError } from './errors.ts'
import type { Copier, MoveRun } from './move-run.ts'
import { until } from './pause.ts'
import {
  clearSearchPath,
  markAsMove,
  pinSettings,
  resumeTriggers,
  skipTriggers,
  whileOpen,
} from './statement-options.ts'
import { type Snapshot, verify } from './verification.ts'

const BATCH_ROWS_FIRST = 16
const BATCH_ROWS_MAX = 1_000
const BATCH_CHARACTERS = 4_000_000

const REPLAY = { timeoutMs: 60_000 }

const nothing = async (): Promise<void> => {}

/** Creates the copier. It has nothing to do before the seal. */
export function createHeldCopier(run: MoveRun): Copier {
  return {
    copy: nothing,
    catchUp: nothing,
    verify: nothing,
    onSeal: nothing,
    tearDown: nothing,
    reset: () => deleteRows(run, run.target, 'confirmed'),
    transfer: (deadline, confirm) => transfer(run, deadline, confirm),
  }
}

async function transfer(
  run: MoveRun,
  deadline: Deadline,
  confirm: (tx: Transaction) => Promise<void>,
): Promise<void> {
  const reading = { ...until(deadline), readOnly: true }
  await whileOpen(run.source.database, reading, async (sourceTx) => {
    const source = await describe(run, sourceTx)
    const write = async (tx: Transaction): Promise<void> => {
      const target = await describe(run, tx)
      await skipTriggers(tx)
      await markAsMove(tx, run.move.id)
      for (const [index, table] of target.tables.entries()) {
        await copyTable(source, tx, table, run.move.buckets)
        run.report({ tablesCopied: index + 1 })
      }
      run.report({ rowsVerified: await verify(source, target, run.move.buckets) })
      // The confirmation can add a subscription, which only a trigger makes active.
      await resumeTriggers(tx)
      await confirm(tx)
    }
    await run.target.changeBetweenMigrations(write, until(deadline))
  })
}

/**
 * Repeats a failed logical copy and rolls it back, because PostgreSQL reports the error of a
 * subscription only in the server's log. Returns the error, if it occurs again within a minute.
 */
export async function reproduceCopyError(run: MoveRun): Promise<string | undefined> {
  const { buckets } = run.move
  const replay = async (source: Snapshot, tx: Transaction): Promise<void> => {
    const { tables } = await describe(run, tx)
    await skipTriggers(tx)
    await clearSearchPath(tx)
    for (const table of tables.toReversed())
      await tx.application.query(`delete from ${table.name} where ${inBuckets(table, buckets)}`)
    for (const table of tables) {
      run.throwIfStopped()
      await copyTable(source, tx, table, buckets)
    }
  }
  try {
    const reading = { ...REPLAY, readOnly: true, isolation: 'repeatable read' } as const
    await whileOpen(run.source.database, reading, async (sourceTx) => {
      const source = await describe(run, sourceTx)
      const rollBack = (tx: Transaction): Promise<void> =>
        tx.savepoint(async () => ({ keep: false, value: await replay(source, tx) }))
      await run.target.changeIn('prepared', rollBack, REPLAY)
    })
    return undefined
  } catch (error) {
    if (!isHoldfastError(error)) throw error
    const isRejected = error.code === 'HF_DB_STATEMENT_FAILED' || error.code === 'HF_DB_FULL'
    return isRejected ? describeError(error) : undefined
  }
}

async function describe(run: MoveRun, tx: Transaction): Promise<Snapshot> {
  await pinSettings(tx)
  return { tx, tables: await readTables(tx, run.tables) }
}

async function copyTable(
  source: Snapshot,
  target: Transaction,
  table: Table,
  buckets: readonly number[],
): Promise<void> {
  const original = source.tables.find(({ declared }) => declared === table.declared) ?? table
  const select = `select row(moved.*)::text as row from ${original.name} as moved where ${inBuckets(original, buckets)}`
  for await (const batch of readBatches(source.tx, select))
    await target.application.query(insertSql(table), [JSON.stringify(batch)])
}

/** Reads the text column `row` of a query, in batches of a bounded size. */
export async function* readBatches(
  { application: tx }: Transaction,
  select: string,
): AsyncGenerator<readonly string[]> {
  await tx.query(`declare holdfast_move no scroll cursor for ${select}`)
  try {
    for (let size = BATCH_ROWS_FIRST; size > 0;) {
      const { rows } = await tx.query<{ row: string }>(`fetch ${size} from holdfast_move`)
      const batch = rows.map(({ row }) => row)
      if (batch.length > 0) yield batch
      size = batch.length < size ? 0 : nextBatchSize(batch)
    }
  } finally {
    await tx.query('close holdfast_move').catch(() => undefined)
  }
}

/** Halves or doubles the size, so that few different statements are prepared. */
function nextBatchSize(batch: readonly string[]): number {
  const longest = Math.max(...batch.map((row) => row.length))
  const fitting = 2 ** Math.max(0, Math.floor(Math.log2(BATCH_CHARACTERS / longest)))
  return Math.min(fitting, 2 * batch.length, BATCH_ROWS_MAX)
}

/** The target computes generated columns, and the verification compares them. */
function insertSql({ name, columns }: Table): string {
  const stored = columns.filter(({ isGenerated }) => !isGenerated).map((column) => column.name)
  // The optimization fence keeps PostgreSQL from parsing the row once for each column.
  return `insert into ${name} (${stored.join(', ')}) overriding system value
    select ${stored.map((column) => `(parsed).${column}`).join(', ')} from (
      select value::${name} as parsed from json_array_elements_text($1::text::json) ${OPTIMIZATION_FENCE}) as batch`
}
