/**
 * Measures the backlog of each edge, in the outbox and on the work queue, so that a producer can
 * reject or drop events when too many are pending.
 *
 * With an unbounded outbox, a subscriber's outage eventually fills the producer's disk and takes
 * the producer down too. With a limit, the producer rejects new events first, or drops them if the
 * contract allows it.
 *
 * Querying the backlog on every emit would cost the most when the backlog is longest. Instead, each
 * process's relay measures it periodically, and the process adjusts that count as it commits and
 * delivers events. The limit can be exceeded by at most the events of its open transactions plus
 * those that other processes emit between two measurements. Caller-managed transactions measure the
 * backlog themselves, because their process may have no relay
 * (`core/transaction/external-transaction.ts`).
 *
 * Invariants:
 *   only-full-backlogs-reject: An event is rejected or dropped only if the last measurement, the events that this
 *     process has committed since, and the events of the current transaction together reach the contract's limit.
 *   backlog-measuring-is-cheap: Measuring takes at most one twentieth of the time.
 *   held-events-do-not-age: Delayed events, dead letters and the events that they block do not count toward the age of
 *     a backlog. After an operator's decision, a dead letter's age counts from that decision, as does the age of events
 *     that it blocked for more than a day (`dead-letters.ts`).
 *   largest-backlog-spares-other-accounts: The events of the account with the largest backlog do not count against
 *     other accounts. One tenant therefore cannot make the others fail, and a backlog stays below twice its limit.
 *   backlog-age-needs-three-accounts: The age of the two accounts with the oldest events counts only against
 *     themselves. It takes three to show that the subscriber is behind.
 */
import { Deadline } from '../../base/time/deadline.ts'
import type { Event, EventGroup } from '../../model/event.ts'
import type { EventEdge } from '../../model/event-edge.ts'
import type { Rows } from '../../model/executor.ts'
import type { Database } from '../../db/database.ts'
import type { Executor, Statement } from '../../db/connection.ts'
import { queryWithRelaySettings } from '../../db/planner-settings.ts'
import type { Clock } from '../../base/world/world.ts'
import { PARTITIONS, partitionsOf } from './partition.ts'
import {
  heldParams,
  heldSql,
  IS_READY,
  NO_WATERMARK,
  noWatermark,
  selectPending,
  type WatermarkLookup,
} from './scan-bounds.ts'
import { declaredRoutes, type Route, subtractRoutes } from './subscriptions.ts'

/** The pending events of one subscriber. */
export interface Backlog {
  readonly edge: string
  /**
   * The measured number of events, adjusted by this process's commits and deliveries since then.
   */
  readonly events: number
  /** How long the oldest event has been deliverable, in milliseconds. */
  readonly oldestMs: number
  /** True if the work queue has rows of the edge. */
  readonly isQueued: boolean
  /** The events with an active subscription on this edge, for example `orders.placed`. */
  readonly subscribed: readonly string[]
  /**
   * The accounts that `largest-backlog-spares-other-accounts` and `backlog-age-needs-three-accounts` single out. They
   * are measured once the backlog has reached half of a limit.
   */
  readonly accounts?: { readonly largest: LargestAccount; readonly oldest: OldestAccounts }
}

/** The tenant or user with the most pending events. Events without one count as one account. */
interface LargestAccount {
  readonly account: string
  readonly events: number
}

/** The three accounts with the oldest events, oldest first. */
type OldestAccounts = readonly { readonly account: string; readonly oldestMs: number }[]

/**
 * Returns the part of a backlog that counts against the events of an account (largest-backlog-spares-other-accounts,
 * backlog-age-needs-three-accounts).
 */
export function backlogFor(backlog: Backlog, account = ''): Backlog {
  if (backlog.accounts === undefined) return backlog
  const { largest, oldest } = backlog.accounts
  const events = backlog.events - (largest.account === account ? 0 : largest.events)
  const { oldestMs = 0 } = oldest.find((each) => each.account === account) ?? oldest[2] ?? {}
  return { ...backlog, events, oldestMs }
}

type Query = (statement: Statement) => Promise<Rows<unknown> | undefined>

/** The minimum interval between measurements. */
const INTERVAL_MS_MIN = 1_000

/** The delay after a measurement is at least this multiple of its duration. */
const DELAY_FACTOR = 20

/** The timeout of a measurement. A slow server counts a few million events in this time. */
const MEASURE_TIMEOUT_MS = 30_000

/**
 * Measures the backlogs of a service's edges, including those that only another release declares.
 */
export class BacklogGauge {
  readonly #database: object
  readonly #clock: Clock
  readonly #edges: readonly string[]
  readonly #countMax: number
  readonly #events: readonly Event[]
  readonly #producer: string | undefined
  readonly #declared: readonly Route[]
  #nextMeasurement: Deadline

  /** `others` are the events of other contracts that the edges carry. */
  constructor(
    { database, clock }: { readonly database: object; readonly clock: Clock },
    edges: readonly EventEdge[],
    contract: EventGroup,
    others: readonly Event[] = [],
  ) {
    this.#database = database
    this.#clock = clock
    this.#edges = edges.map(({ name }) => name)
    this.#events = [...eventsOf(contract), ...others]
    this.#countMax = Math.max(0, ...this.#events.map(({ backlog }) => backlog.eventsMax))
    this.#producer = this.#events.length === 0 ? undefined : contract['~contract'].name
    this.#declared = declaredRoutes({ eventEdges: edges })
    this.#nextMeasurement = Deadline.in(clock, 0)
  }

  /** Measures the backlogs, unless a measurement is running or has just finished. */
  async measure(database: Database, watermarkOf: WatermarkLookup = noWatermark): Promise<void> {
    await this.#runMeasurement(watermarkOf, async (statement) => {
      const [rows] = await queryWithRelaySettings(database, [statement], {
        timeoutMs: MEASURE_TIMEOUT_MS,
      })
      return rows
    })
  }

  /** Like `measure`, but runs in a caller-managed transaction. */
  async measureInTransaction(executor: Executor): Promise<void> {
    await this.#runMeasurement(noWatermark, async ({ text, params }) =>
      executor.query(text, params),
    )
  }

  #isHalfFull({ events, oldestMs }: Backlog): boolean {
    return this.#events.some(
      ({ backlog }) => 2 * events >= backlog.eventsMax || 2 * oldestMs >= backlog.ageMsMax,
    )
  }

  async #withAccounts(
    backlog: Backlog,
    watermarkOf: WatermarkLookup,
    query: Query,
  ): Promise<Backlog> {
    const params = [
      2 * this.#countMax,
      backlog.edge,
      ...heldParams(partitionsOf(backlog.edge), watermarkOf),
    ]
    const result = await query({ text: MEASURE_ACCOUNTS, params })
    // The query determines the row type.
    const row = result?.rows[0] as
      | (LargestAccount & { total: number; oldest: OldestAccounts })
      | undefined
    if (row === undefined) return backlog
    return { ...backlog, events: row.total, accounts: { largest: row, oldest: row.oldest } }
  }

  async #runMeasurement(watermarkOf: WatermarkLookup, query: Query): Promise<void> {
    if (this.#edges.length === 0 && this.#producer === undefined) return
    if (!this.#nextMeasurement.hasPassed()) return
    const startedMs = this.#clock.monotonicMs()
    this.#nextMeasurement = Deadline.in(this.#clock, MEASURE_TIMEOUT_MS)
    const partitions = this.#edges.flatMap(partitionsOf)
    const params = [this.#countMax, this.#producer ?? '', ...heldParams(partitions, watermarkOf)]
    try {
      const result = await query({ text: MEASURE, params, isPlannedOnce: true })
      // The query determines the row type.
      const rows = (result?.rows ?? []) as readonly Backlog[]
      const backlogs = new Map<string, Backlog>()
      for (const row of rows)
        backlogs.set(
          row.edge,
          this.#isHalfFull(row) ? await this.#withAccounts(row, watermarkOf, query) : row,
        )
      backlogsByDatabase.set(this.#database, backlogs)
      const active = rows.flatMap(({ edge, subscribed }) =>
        subscribed.map((event) => ({ edge, event })),
      )
      undeclaredByDatabase.set(this.#database, subtractRoutes(active, this.#declared))
    } finally {
      // The delay also applies after a failed measurement (backlog-measuring-is-cheap).
      const durationMs = this.#clock.monotonicMs() - startedMs
      this.#nextMeasurement = Deadline.in(
        this.#clock,
        Math.max(INTERVAL_MS_MIN, DELAY_FACTOR * durationMs),
      )
    }
  }
}

/**
 * Adjusts the cached backlog of an edge. `change` is positive for committed events and negative for
 * delivered ones.
 */
export function adjustBacklog(database: object, edge: string, change: number): void {
  const backlogs = backlogsByDatabase.get(baseOf(database))
  const known = backlogs?.get(edge)
  if (known !== undefined)
    backlogs?.set(edge, { ...known, events: Math.max(0, known.events + change) })
}

/** Returns the cached backlog of an edge, or `undefined` if it has not been measured. */
export function backlogOf(database: object, edge: string): Backlog | undefined {
  return backlogsByDatabase.get(baseOf(database))?.get(edge)
}

/**
 * Returns the edges with an active subscription to `event` that this release does not declare, as
 * last measured.
 */
export function undeclaredEdgesOf(database: object | undefined, event: string): readonly string[] {
  const routes = (database && undeclaredByDatabase.get(baseOf(database))) ?? []
  return routes.filter((route) => route.event === event).map(({ edge }) => edge)
}

function baseOf(database: object & { readonly base?: object }): object {
  return database.base ?? database
}

const undeclaredByDatabase = new WeakMap<object, readonly Route[]>()

// The cache is keyed by the database object, which the emitters and the relay of a process share.
const backlogsByDatabase = new WeakMap<object, Map<string, Backlog>>()

function eventsOf(contract: EventGroup): readonly Event[] {
  return Object.values(contract['~contract'].operations).filter((each) => each.kind === 'event')
}

/**
 * Since when an event on the work queue has waited, or null if its age does not count (held-events-do-not-age). Blocked
 * events can be left out, because none is older than the first event with its key.
 */
const WAITING_SINCE = `case when status in ('scheduled', 'ready', 'running') then enqueued_at end`

/**
 * Selects the account with the most pending events on an edge, and the three with the oldest
 * (largest-backlog-spares-other-accounts, backlog-age-needs-three-accounts). Unlike `MEASURE`, it reads the rows of the
 * outbox and not only an index, so it runs only while the backlog is large.
 *
 * - $1: the number of events at which counting stops.
 * - $2: the edge.
 * - $3 to $6: its partitions and their watermarks (`heldParams`).
 */
const MEASURE_ACCOUNTS = `
  with account as materialized (
    -- The number and the age of the pending events of each account, in the outbox and on the work queue.
    select coalesce(headers ->> 'account', '') as name, count(*)::int as events, min(since) as oldest
    from (
      select each.*
      from ${heldSql(3)},
        lateral (${selectPending('headers, case when due_at is null then created_at end as since')}) as each
      union all
      select headers, ${WAITING_SINCE}
      from hf.waiting_event
      where name = $2
      limit $1
    ) as pending
    group by 1
  )
  select name as account, events,
    (select sum(events)::int from account) as total,
    (
      select coalesce(json_agg(first order by "oldestMs" desc), '[]')
      from (
        select name as account, extract(epoch from statement_timestamp() - oldest) * 1000 as "oldestMs"
        from account
        where oldest is not null
        order by oldest, name
        limit 3
      ) as first
    ) as oldest
  from (
    select *
    from account
    order by events desc, name
    limit 1
  ) as largest`

/**
 * Selects the `Backlog` of each edge of a producer.
 *
 * - $1: the number of events at which counting stops, for all partitions of an edge together.
 * - $2: the name of the producer.
 * - $3 to $6: the partitions of the edges that this release declares, and their watermarks (`heldParams`).
 */
const MEASURE = `
  with queue as materialized (
    -- The partitions to measure. Those of the edges that only other releases declare have no watermarks.
    select *
    from ${heldSql(3)}
    union all
    select distinct edge, partition::smallint, 0, '${NO_WATERMARK.delayed}'::timestamptz
    from hf.subscription, generate_series(0, ${PARTITIONS - 1}) as partition
    where split_part(edge, '>', 1) = $2
      and edge <> all($3::text[])
  )
  select edges.edge,
    least(counted.events + waiting.events, $1)::int as events,
    coalesce(extract(epoch from clock_timestamp() - least(oldest.since, waiting.since)) * 1000, 0)::float8
      as "oldestMs",
    waiting.events > 0 or (
      select 1
      from hf.waiting_event_turn
      where line > edges.edge
        and line < edges.edge || '!'
      limit 1
    ) is not null as "isQueued",
    array(select event from hf.subscription where edge = edges.edge) as subscribed
  from (select distinct edge from queue) as edges,
    lateral (
      -- The number of rows in the outbox. The conditions use only indexed columns, which allows an index-only scan.
      select count(*) as events
      from (
        select 1
        from queue as held
          cross join lateral (${selectPending('1')}) as each
        where held.edge = edges.edge
        limit $1::bigint
      ) as counted
    ) as counted,
    lateral (
      -- The oldest row in the outbox that is not delayed. It is the first such row of one of the partitions.
      select min(created_at) as since
      from queue as held,
        lateral (
          select created_at
          from hf.outbox
          where ${IS_READY}
          order by seq
          limit 1
        ) as first
      where held.edge = edges.edge
    ) as oldest,
    lateral (
      -- The number and the age of the events on the work queue.
      select count(*) as events, min(since) as since
      from (
        select ${WAITING_SINCE} as since
        from hf.waiting_event
        where name = edges.edge
        limit $1
      ) as each
    ) as waiting`
