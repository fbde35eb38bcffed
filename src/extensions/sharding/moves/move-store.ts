/**
 * The records of moves in the directory's database. They reserve buckets and show progress. The
 * shards decide what happens to the data.
 */
import type { Executor } from '../../../core/db/connection.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Move, MoveStep } from './move.ts'

/** The fields of a move that a mover measures. */
export type MoveProgress = Partial<
  Pick<Move, 'tablesCopied' | 'tablesTotal' | 'rowsVerified' | 'lagMs' | 'pauseMs'>
>

/** A move with its limits. */
export interface StoredMove extends Move {
  readonly maxPauseMs: number
  readonly maxCatchUpMs: number
}

/** What a move copies. The release that starts the move decides it. */
export interface MoveScope {
  /** The key column of each sharded table. */
  readonly tables: Readonly<Record<string, string>>
  readonly hasStreams: boolean
}

/** What `insertMove` records. */
export type NewMove = Pick<
  StoredMove,
  'id' | 'buckets' | 'from' | 'to' | 'method' | 'maxPauseMs' | 'maxCatchUpMs' | 'actor' | 'reason'
> & { readonly scope: MoveScope }

const LIST_MAX = 100

const iso = (column: string): string =>
  `to_char(${column} at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`

const AS_JSON = `(progress || jsonb_strip_nulls(jsonb_build_object(
  'id', id, 'buckets', buckets, 'from', source, 'to', target, 'method', method, 'status', status,
  'step', step, 'error', error, 'actor', actor, 'reason', reason,
  'maxPauseMs', max_pause_ms, 'maxCatchUpMs', max_catch_up_ms,
  'hasMover', finished_at is null and coalesce(heartbeat_at > clock_timestamp() - interval '15 seconds', false),
  'startedAt', ${iso('started_at')}, 'finishedAt', ${iso('finished_at')})))::text as json`

async function select(
  directory: Executor,
  text: string,
  params: readonly unknown[],
): Promise<readonly StoredMove[]> {
  const { rows } = await directory.query<{ json: string }>(text, params)
  return rows.map(({ json }) => ({ tablesCopied: 0, tablesTotal: 0, ...JSON.parse(json) }))
}

/** Returns up to 100 moves: the unfinished ones first, and then the most recent. */
export async function listMoves(directory: Executor): Promise<readonly Move[]> {
  const order = 'order by finished_at is not null, started_at desc, id'
  return select(directory, `select ${AS_JSON} from hf.move ${order} limit ${LIST_MAX}`, [])
}

/** Returns a move. @throws HF_MOVE_UNKNOWN */
export async function getMove(directory: Executor, id: string): Promise<StoredMove> {
  const isWellFormed = /^[0-9a-f]{1,32}$/.test(id)
  const text = `select ${AS_JSON} from hf.move where id = $1`
  const [move] = isWellFormed ? await select(directory, text, [id]) : []
  if (move !== undefined) return move
  const detail = isWellFormed ? `there is no move '${id}'` : 'the ID of a move is hexadecimal'
  throw new HoldfastError('HF_MOVE_UNKNOWN', { detail })
}

/** Returns the scope of a move that exists. */
export async function getScope(directory: Executor, id: string): Promise<MoveScope> {
  const text = 'select scope::text as json from hf.move where id = $1'
  const [row] = (await directory.query<{ json: string }>(text, [id])).rows
  assert(row !== undefined, 'moves are never deleted')
  return JSON.parse(row.json)
}

/** Describes the unfinished moves of any of the buckets. */
export async function findConflicts(
  directory: Executor,
  buckets: readonly number[],
): Promise<readonly string[]> {
  const { rows } = await directory.query<{ id: string; bucket: number }>(
    `select id, min(bucket) as bucket from hf.move, unnest(buckets) as bucket
     where finished_at is null and bucket = any($1::int[]) group by id order by 2`,
    [buckets],
  )
  return rows.map(
    ({ id, bucket }) =>
      `bucket ${bucket} is already being moved by move ${id}. Wait for it, resume it or revert it`,
  )
}

/** Records a move in a transaction, or returns its conflicts. */
export async function insertMove(tx: Executor, move: NewMove): Promise<readonly string[]> {
  await tx.query(`select count(pg_advisory_xact_lock('hf.move'::regclass::oid::int, 0))`)
  const conflicts = await findConflicts(tx, move.buckets)
  if (conflicts.length > 0) return conflicts
  const { id, buckets, from, to, method, maxPauseMs, maxCatchUpMs, actor, reason, scope } = move
  await tx.query(
    `insert into hf.move (id, buckets, source, target, method, max_pause_ms, max_catch_up_ms, actor, reason, scope)
     values ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10::text::jsonb)`,
    [id, buckets, from, to, method, maxPauseMs, maxCatchUpMs, actor, reason, JSON.stringify(scope)],
  )
  return []
}

/** Returns a new fencing token, or `undefined` if the move has finished. */
export async function takeToken(directory: Executor, id: string): Promise<number | undefined> {
  const { rows } = await directory.query<{ token: number }>(
    `update hf.move set token = token + 1, heartbeat_at = clock_timestamp()
     where id = $1 and finished_at is null returning token`,
    [id],
  )
  return rows[0]?.token
}

/** What a mover saves with each heartbeat. */
export interface Heartbeat {
  readonly step: MoveStep
  readonly progress: MoveProgress
  readonly error: string | undefined
  readonly isLast: boolean
}

const STEP_ORDER = `array['prepare', 'copy', 'catch-up', 'verify', 'cut-over', 'clean-up', 'undo']`

const HAS_MISSED_REVERT = `status in ('reverting', 'reverted') and $3 <> 'undo'`

/**
 * Returns the move, or `undefined` if another mover has taken over. A heartbeat that arrives late
 * cannot take the step back, and only `undo` can follow a revert.
 */
export async function saveHeartbeat(
  directory: Executor,
  { id, token }: { readonly id: string; readonly token: number },
  { step, progress, error, isLast }: Heartbeat,
): Promise<Move | undefined> {
  const [move] = await select(
    directory,
    `update hf.move set progress = progress || $4::text::jsonb,
       step = case when array_position(${STEP_ORDER}, $3::text) < array_position(${STEP_ORDER}, step)
         or ${HAS_MISSED_REVERT} then step else $3 end,
       error = case when ${HAS_MISSED_REVERT} then error else $5 end,
       status = case when $3 = 'undo' and status = 'running' then 'reverting' else status end,
       heartbeat_at = case when not $6 then clock_timestamp() end
     where id = $1 and token = $2 returning ${AS_JSON}`,
    [id, token, step, JSON.stringify(progress), error ?? null, isLast],
  )
  return move
}

/** Records that an operator has asked to revert a move. Returns false if its cut-over started first. */
export async function markReverting(tx: Executor, id: string, reason: string): Promise<boolean> {
  const { rowCount } = await tx.query(
    `update hf.move set status = 'reverting', error = case when status = 'running' then $2 else error end
     where id = $1 and (status = 'reverting' or status = 'running' and step not in ('cut-over', 'clean-up'))`,
    [id, reason],
  )
  return rowCount > 0
}

/** Ends a move and frees its buckets, unless it has already ended. */
export async function finishMove(
  directory: Executor,
  id: string,
  status: 'completed' | 'reverted',
): Promise<void> {
  await directory.query(
    `update hf.move set status = $2, finished_at = clock_timestamp() where id = $1 and finished_at is null`,
    [id, status],
  )
}
