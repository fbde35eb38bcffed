/**
 * Gives turns to ready items that have none, and so would never start.
 *
 * The claim never loses a turn (ready-items-are-reachable in `core/queue/claim.sql`). But nothing else would notice
 * if one were lost anyway, for example because a script has disabled the triggers or the server's clock has stepped
 * back. So each worker reads all ready items from time to time.
 *
 * Invariants:
 *   only-lost-turns-are-reported: One statement checks and repairs a batch. The invariant of the claim holds in every
 *     snapshot, so no concurrent work can make an item seem lost.
 *   checks-take-little-time: The batches of a long backlog are so far apart that they take `TIME_RATIO` of the time.
 */
import { isHeldVersionSql } from '../db/tables/copies.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { inMs } from '../db/sql-times.ts'
import { RANK_SQL } from './tables.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { WorkTable } from './kind.ts'
import { memoize } from './memoize.ts'
import { BATCH_ROWS, selectOne } from './periodic-statements.ts'

/** The time from the start of one pass through the ready items until that of the next. */
const PASS_MS = 30_000

const TIME_RATIO = 0.05

/** Bounds the pause after a batch that something else has made slow. */
const PAUSE_MS_MAX = 2_000

/** The columns of the index of ready items, as text. */
type Position = readonly string[]

const BEGINNING: Position = ['', '', '0', '', '-infinity', '00000000-0000-0000-0000-000000000000']

/** True if a turn that a claim can reach leads to the items of `lane` between two times. */
const isReachableSql = (table: string, first: string, last: string): string => `exists (
  select
  from hf.${table}_turn as turn
  where (turn.line, turn.account, turn.key) = (lane.line, lane.account, lane.key)
    and (turn.rank, turn.version, turn.tenant, turn.has_keys) = (lane.rank, lane.version, lane.tenant, false)
    and turn.from_at <= ${first}
    and turn.until_at >= ${last}
    and (turn.key = '' or turn.turn_at >= ((select starts from key_lists) ->> turn.list)::timestamptz)
  ${OPTIMIZATION_FENCE}
)`

/** Checks the batch of ready items that follows the `Position` in $1 to $6. */
const checkSql = memoize(
  ({ table, needsTurnSql = 'true' }: WorkTable) => `
  with batch as materialized (
    select name, account, ${RANK_SQL} as rank, key, wake_at, id, version, hf.${table}_line(item) as line,
      case when key <> '' then tenant else '' end as tenant, ${needsTurnSql} as needs_turn
    from hf.${table} as item
    where status = 'ready'
      and (name, account, ${RANK_SQL}, key, wake_at, id)
        > ($1::text, $2::text, $3::text::int, $4::text, $5::text::timestamptz, $6::text::uuid)
    order by 1, 2, 3, 4, 5, 6
    limit ${BATCH_ROWS}
  ),

  -- For each list of keys, the time from which the turns of its account lead to it.
  key_lists as materialized (
    select jsonb_object_agg(hf.key_list(line, account, rank, version), (
      select min(from_at) filter (where has_keys and (rank, version) = (list.rank, list.version))
      from hf.${table}_turn
      where (line, account, key) = (list.line, list.account, '')
    )) as starts
    from (select distinct line, account, rank, version from batch where key <> '') as list
  ),

  -- The lanes that no single turn covers.
  doubtful as materialized (
    select *
    from (
      select name, line, account, rank, version, tenant, key,
        array_agg(wake_at) as times, min(wake_at) as first_at, max(wake_at) as last_at,
        bool_or(needs_turn) as is_certain
      from batch
      where needs_turn is not false
      group by name, line, account, rank, version, tenant, key
    ) as lane
    -- The work that a copied database holds back needs no turns.
    where not ${isHeldVersionSql()}
      and not ${isReachableSql(table, 'lane.first_at', 'lane.last_at')}
  ),

  -- Those in which an item has no turn at all.
  lost as materialized (
    select name, line, account, rank, version, tenant, key, first_at, is_certain, count(*) as items
    from doubtful as lane, unnest(times) as ready_at
    where not ${isReachableSql(table, 'ready_at', 'ready_at')}
    group by name, line, account, rank, version, tenant, key, first_at, is_certain
  ),

  -- Add the turns that the trigger of a ready item adds.
  added as (
    insert into hf.${table}_turn (turn_at, from_at, rank, version, has_keys, line, account, tenant, key)
    select now(), first_at, rank, version, false, line, account, tenant, key
    from lost
    union all
    select now(), now(), rank, version, true, line, account, '', ''
    from lost
    where key <> ''
  )
  select
    (
      select coalesce(json_object_agg(name, items), '{}')
      from (select name, sum(items) as items from lost where is_certain group by name) as counted
    ) as lost,
    (
      select json_build_array(name, account, rank::text, key, wake_at, id)
      from batch
      offset ${BATCH_ROWS - 1}
    ) as next`,
)

/** The checks of one worker. */
export class LostTurns {
  readonly #context: Runtime
  readonly #kind: WorkTable
  #position = BEGINNING
  #passStartedMs = -Infinity
  #dueMs = Infinity

  constructor(context: Runtime, kind: WorkTable) {
    this.#context = context
    this.#kind = kind
  }

  /** The monotonic time at which `check` is next due. */
  get dueMs(): number {
    return this.#dueMs
  }

  /** Returns the SQL for when an idle worker has to wake for the next check. It is null while no item is ready. */
  selectDueAt(bind: (value: unknown) => string): string {
    return `(
      select ${inMs(bind(this.#dueMs - this.#nowMs))}
      from hf.${this.#kind.table}
      where status = 'ready'
      order by name, account
      limit 1
    )`
  }

  start(): void {
    this.#dueMs = this.#nowMs + PASS_MS
  }

  /** Checks the next batch. Returns the error to report if it has had to add turns. @throws HF_DB_* */
  async check(): Promise<HoldfastError | undefined> {
    const startedMs = this.#nowMs
    if (this.#position === BEGINNING) this.#passStartedMs = startedMs
    this.#dueMs = startedMs + PASS_MS
    const { lost, next } = await selectOne<{
      readonly lost: Readonly<Record<string, number>>
      readonly next: Position | null
    }>(this.#context.database, checkSql(this.#kind), ...this.#position)
    this.#position = next ?? BEGINNING
    const pauseMs = Math.min((this.#nowMs - startedMs) / TIME_RATIO, PAUSE_MS_MAX)
    this.#dueMs = next === null ? this.#passStartedMs + PASS_MS : this.#nowMs + pauseMs
    const counts = Object.entries(lost).map(([name, count]) => `${count} of '${name}'`)
    if (counts.length === 0) return undefined
    return new HoldfastError('HF_TURN_LOST', {
      detail: `these ready items had no turn, and have been given one: ${counts.join(', ')}`,
    })
  }

  get #nowMs(): number {
    return this.#context.world.clock.monotonicMs()
  }
}
