/**
 * Takes over the items of a worker whose process has ended, without waiting for their leases.
 *
 * The evidence is that the connections in the worker's row of `hf.lifeline` are gone (`lifeline.ts`). A wrong verdict
 * could start an item twice, but never commit it twice, because the takeover is that of an expired lease.
 *
 * Invariants:
 *   ended-connections-have-no-other-cause: A row proves nothing once the server has restarted or an operator has ended
 *     any connection. Nor does it if the worker was last seen so long ago that the server may have given it up.
 *   live-worker-can-object: A worker has `GRACE_MS` to delete its row after its connections were found gone.
 *   only-running-items-are-watched: The rows are read repeatedly only while another worker runs an item of this one's
 *     queues, and less often the more connections the database has.
 */
import type { Database } from '../db/database.ts'
import { USE_TIMER_INDEX } from '../db/planner-hints.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { DeclaredQueue, ExpiredItem, WorkTable } from './kind.ts'
import { PROCESS_ENDED } from './lease-duration.ts'
import { SERVER_STATE_SQL } from './lifeline.ts'
import { memoize } from './memoize.ts'
import { BATCH_ROWS, select, selectOne } from './periodic-statements.ts'
import { wakeSql } from './poll.ts'
import { IS_OWNED, namesOf, queuesSql, versionsOf } from './work-scans.ts'

const GRACE_MS = 500

/** The server gives up a silent client after 15 seconds (`db/postgres/abandoned-transactions.ts`). */
const SILENCE_MAX_SQL = `interval '13 seconds'`

const INTERVAL_MS = { min: 300, perConnection: 10, max: 4_000 }

/** True for a running `item` of the worker in the row `lifeline`. An abandoned function's item has no owner. */
const IS_OF_WORKER = `coalesce(
  starts_with(item.owner, lifeline.worker),
  concat(item.id, '/', item.attempt_history -> -1 ->> 'attempt') = any(lifeline.abandoned)
)`

/** Returns the `from` list and the first conditions that select each running `item` of the queues `$1` and `$2`. */
const runningSql = ({ table }: WorkTable): string => `
  ${queuesSql('$1', '$2')}, hf.${table} as item
  where name = wanted
    and status = 'running'
    and ${USE_TIMER_INDEX}
    and version <= declared_version
    and ${IS_OWNED}`

/** True if the end of the worker in the row `lifeline` has interrupted the `item`. */
const IS_INTERRUPTED = `${IS_OF_WORKER}
  and item.started_at < lifeline.ended_at
  and greatest(item.started_at, lifeline.seen_at) > lifeline.ended_at - ${SILENCE_MAX_SQL}`

/** What a look has found. */
interface Look {
  readonly hasPeers: boolean
  /** True if a worker that has a row and has not ended is running items of these queues. */
  readonly isWatching: boolean
  /** The workers whose grace has passed, and that still have items. A takeover skips the locked ones. */
  readonly ended: readonly string[]
  /** The time until the next grace ends. */
  readonly dueInMs: number | null
  readonly connections: number
}

/** Marks the rows whose connections are gone, and selects a `Look`. `$3` is this worker. */
const lookSql = memoize(
  (kind: WorkTable) => `
  with server as materialized (
    select ${SERVER_STATE_SQL} as state, numbackends
    from pg_stat_database
    where datname = current_database()
  ),

  peer as materialized (
    select worker,
      abandoned,
      seen_at,
      coalesce(ended_at, now()) as ended_at,
      coalesce(ended_at, now()) + interval '${GRACE_MS} ms' - now() as grace,
      not exists (select from unnest(pids) as own, pg_stat_get_activity(own)) as is_gone,
      server_state = state and coalesce(ended_at, now()) > now() - interval '1 minute' as is_valid
    from hf.lifeline, server
    where worker <> $3
  ),

  locked as materialized (
    select worker, is_valid
    from hf.lifeline
    join peer using (worker)
    where is_gone
      and (lifeline.ended_at is null or not is_valid)
    for update of lifeline skip locked
  ),

  marked as (
    update hf.lifeline
    set ended_at = now()
    where worker in (select worker from locked where is_valid)
  ),

  removed as (
    delete from hf.lifeline
    where worker in (select worker from locked where not is_valid)
  ),

  ended as materialized (
    select worker, grace
    from peer as lifeline
    where is_gone
      and is_valid
      and exists (select from ${runningSql(kind)} and ${IS_INTERRUPTED})
  )

  select
    exists (select from peer where not is_gone) as "hasPeers",
    exists (select from peer where not is_gone) and exists (
      select
      from ${runningSql(kind)}
        and exists (select from peer as lifeline where not is_gone and ${IS_OF_WORKER})
    ) as "isWatching",
    to_json(array(select worker from ended where grace <= '0')) as ended,
    (select (extract(epoch from min(grace)) * 1000)::float8 from ended where grace > '0') as "dueInMs",
    (select numbackends from server) as connections`,
)

/** Takes over the items of the workers in `$3`, and selects each. */
const takeOverSql = memoize(
  (kind: WorkTable) => `
  with due as materialized (
    select item.ctid as row_address, true as was_leased, item.owner is not null as is_crash
    from ${runningSql(kind)}
      and exists (select from hf.lifeline where worker = any($3::text[]) and ${IS_INTERRUPTED})
      and not (${kind.wouldWaitSql ?? 'false'})
    limit ${BATCH_ROWS}
    for no key update of item skip locked
  ),
  woken as (${wakeSql(kind, PROCESS_ENDED)})
  select name, id, status, is_crash as "isCrash"
  from woken
  order by id`,
)

type Taken = ExpiredItem & { readonly isCrash: boolean }

/** The worker that watches. */
export interface Watcher {
  readonly id: string
  readonly queues: readonly DeclaredQueue[]
  /** Called after each takeover, with the items whose attempts the end of the process has interrupted. */
  onTakenOver(crashed: readonly ExpiredItem[]): void
}

/** Watches the other workers for one worker. */
export class EndedWorkers {
  readonly #context: Runtime
  readonly #kind: WorkTable
  readonly #watcher: Watcher
  #hasPeers = false
  #isWanted = false
  /** True from the start of a look until the end of the pause that follows it. */
  #isActive = false
  #isStopped = false

  constructor(context: Runtime, kind: WorkTable, watcher: Watcher) {
    this.#context = context
    this.#kind = kind
    this.#watcher = watcher
  }

  /** Looks soon, because another worker has appeared or is running items. */
  look(): void {
    this.#isWanted = true
    if (!this.#isActive) void this.#run()
  }

  /** Call it when there has been work, which another worker may have started. */
  onActivity(): void {
    if (this.#hasPeers) this.look()
  }

  stop(): void {
    this.#isStopped = true
  }

  async #run(): Promise<void> {
    this.#isActive = this.#isWanted && !this.#isStopped
    if (!this.#isActive) return
    this.#isWanted = false
    const { database, world } = this.#context
    // lost-row-only-delays: the leases apply, and the poll reports a failure of the database.
    const pauseMs = await this.#look(database).catch(() => INTERVAL_MS.max)
    world.timers.afterUnref?.(pauseMs, () => void this.#run())
  }

  /** Returns the time until the next look may begin. */
  async #look(database: Database): Promise<number> {
    const { id, queues } = this.#watcher
    const params = [namesOf(queues), versionsOf(queues)]
    const found = await selectOne<Look>(database, lookSql(this.#kind), ...params, id)
    const hasEnded = found.ended.length > 0
    if (hasEnded && !this.#isStopped) {
      const taken = await select<Taken>(database, takeOverSql(this.#kind), ...params, found.ended)
      if (taken.length > 0) this.#watcher.onTakenOver(taken.filter(({ isCrash }) => isCrash))
    }
    this.#hasPeers = found.hasPeers
    this.#isWanted ||= found.isWatching || hasEnded || found.dueInMs !== null
    const { min, perConnection, max } = INTERVAL_MS
    const intervalMs = Math.min(Math.max(min, perConnection * found.connections), max)
    return Math.ceil(found.dueInMs ?? intervalMs)
  }
}
