/**
 * The backlog of an edge: how much waits for its subscriber, and what an emitter does when that is too
 * much.
 *
 * Intuition: an outbox without a bound turns the outage of a subscriber into the outage of the emitter,
 * on the day on which its disk is full. With one, the emitter says no while it still can, or lets the
 * subscriber miss events, if the contract says that this does less harm.
 *
 * Asking the database at each emission would cost most when the backlog is longest. So the relay of
 * each process measures once in a while, and the process counts on from there: what it commits, and
 * what it delivers. The bound is exceeded by at most what its transactions under way emit, and what
 * other processes emit between two measurements. Where a user emits in transactions of his own there may
 * be no relay, so they measure (`external-transaction.ts`).
 *
 * Invariants:
 *   L1. An event is refused or shed only if what was measured, what this process has committed since and
 *       what the transaction itself emits reach the bound that the contract declares.
 *   L2. Measuring takes at most a twentieth of the time.
 *   L3. What waits for an operator or for a later day makes no edge old: neither a dead letter nor what it
 *       holds up. Once somebody has decided, it counts from then on, and so does what it held up for
 *       over a day (`dead-letters.ts`).
 */
import { Deadline } from '../time/index.ts'
import type { Contract, Event, EventEdge, Rows } from '../model/index.ts'
import type { Database, Statement } from '../db/index.ts'
import type { Executor } from '../execution/index.ts'
import type { Clock } from '../world/index.ts'
import { byIndex } from './planner-settings.ts'
import { PARTITIONS } from './partition.ts'
import { fromTheFront, holdingUp, isNoneOf, type Marks } from './reader.ts'
import { declaredRoutes, type Route, without } from './subscriptions.ts'

/** What waits for one subscriber. */
export interface Backlog {
  readonly edge: string
  /** As measured, and counted on by this process. */
  readonly events: number
  /** For how long the oldest could have been delivered, in ms. */
  readonly oldestMs: number
  /** The events with an active subscription on this edge, for example `orders.placed`. */
  readonly subscribed: readonly string[]
}

/** Between two measurements, in ms, if they are fast. */
const EVERY_MS_MIN = 1_000

/** How many times longer than a measurement the pause after it is. */
const PAUSES = 20

/** The longest measurement, in ms: a slow server counts some million events in that time. */
const MEASURE_MS_MAX = 30_000

/** Measures the backlogs of a service's edges, including those that only another release declares. */
export class Gauge {
  readonly #database: object
  readonly #clock: Clock
  readonly #edges: readonly string[]
  /** Whose dead letters hold up nobody: `orders>inventory orders.placed`. */
  readonly #skips: readonly string[]
  readonly #countMax: number
  readonly #producer: string | undefined
  readonly #declared: readonly Route[]
  #pause: Deadline

  constructor(
    { database, clock }: { readonly database: object; readonly clock: Clock },
    edges: readonly EventEdge[],
    contract: Contract,
  ) {
    this.#database = database
    this.#clock = clock
    this.#edges = edges.map(({ name }) => name)
    this.#skips = edges.flatMap(({ name, source, skips }) =>
      skips.map((event) => `${name} ${source}.${event}`),
    )
    this.#countMax = Math.max(0, ...eventsOf(contract).map(({ backlog }) => backlog.eventsMax))
    this.#producer = eventsOf(contract).length === 0 ? undefined : contract['~contract'].name
    this.#declared = declaredRoutes({ eventEdges: edges })
    this.#pause = Deadline.in(clock, 0)
  }

  /** Measures, unless that is being done, or was a moment ago. */
  async read(database: Database, markOf: Marks = fromTheFront): Promise<void> {
    await this.#measure(markOf, async (statement) => {
      const [rows] = await byIndex(database, [statement], { timeoutMs: MEASURE_MS_MAX })
      return rows
    })
  }

  /** As `read`, in a transaction of the user's. */
  async readIn(executor: Executor): Promise<void> {
    await this.#measure(fromTheFront, async ({ text, params }) => executor.query(text, params))
  }

  async #measure(
    markOf: Marks,
    ask: (statement: Statement) => Promise<Rows<unknown> | undefined>,
  ): Promise<void> {
    if (this.#edges.length === 0 && this.#producer === undefined) return
    if (!this.#pause.hasPassed()) return
    const startedMs = this.#clock.monotonicMs()
    this.#pause = Deadline.in(this.#clock, MEASURE_MS_MAX)
    const partitions = this.#edges.flatMap((edge) =>
      Array.from({ length: PARTITIONS }, (_, part) => ({ edge, part })),
    )
    const params = [
      partitions.map(({ edge }) => edge),
      partitions.map(({ part }) => part),
      partitions.map(markOf),
      this.#countMax,
      this.#skips,
      this.#producer ?? '',
    ]
    try {
      const answer = await ask({ text: MEASURE, params, isPlannedOnce: true })
      // The statement decides what its rows are.
      const rows = (answer?.rows ?? []) as readonly Backlog[]
      measured.set(this.#database, new Map(rows.map((row) => [row.edge, row])))
      const active = rows.flatMap(({ edge, subscribed }) =>
        subscribed.map((event) => ({ edge, event })),
      )
      undeclared.set(this.#database, without(active, this.#declared))
    } finally {
      // One that failed took its time, too.
      const tookMs = this.#clock.monotonicMs() - startedMs
      this.#pause = Deadline.in(this.#clock, Math.max(EVERY_MS_MIN, PAUSES * tookMs))
    }
  }
}

/** Counts on: events that this process committed, or, below zero, delivered. */
export function countOn(database: object, edge: string, change: number): void {
  const backlogs = measured.get(database)
  const known = backlogs?.get(edge)
  if (known !== undefined)
    backlogs?.set(edge, { ...known, events: Math.max(0, known.events + change) })
}

/** What was measured last, and counted on from there; `undefined` if nothing was. */
export function backlogOf(database: object, edge: string): Backlog | undefined {
  return measured.get(database)?.get(edge)
}

/** The edges with an active subscription to `event` that this release does not declare, as last measured. */
export function undeclaredEdgesOf(database: object | undefined, event: string): readonly string[] {
  const routes = (database && undeclared.get(database)) ?? []
  return routes.filter((route) => route.event === event).map(({ edge }) => edge)
}

const undeclared = new WeakMap<object, readonly Route[]>()

// The emitters and the relay of a process share its database, and so what was measured in it.
const measured = new WeakMap<object, Map<string, Backlog>>()

function eventsOf(contract: Contract): readonly Event[] {
  return Object.values(contract['~contract'].operations).filter((each) => each.kind === 'event')
}

const FAILED = holdingUp({
  edge: 'held.edge',
  part: 'one.part',
  isSkipped: `edge || ' ' || (head ->> 'event') = any($5::text[])`,
})

// From the low-water mark, like a reading: below it stands nothing without a date, only what was delivered. What has
// no condition but on the index is counted in the index, and never more than the bound, whose partitions share it.
const MEASURE = `
  select held.edge, events, age as "oldestMs",
    array(select event from hf.subscription where edge = held.edge) as subscribed
  from (select edge, array_agg(part) as parts, array_agg(mark) as marks
      from (
        select * from unnest($1::text[], $2::smallint[], $3::bigint[])
        union all
        select distinct edge, part::smallint, 0::bigint
        from hf.subscription, generate_series(0, ${PARTITIONS - 1}) as part
        where split_part(edge, '>', 1) = $6 and edge <> all($1::text[])) as one(edge, part, mark)
      group by edge) as held
    cross join lateral (select count(*)::int as events from (
      select 1 from unnest(held.parts, held.marks) as one(part, mark) cross join lateral (
        select 1 from hf.outbox o
        where o.edge = held.edge and o.part = one.part and o.seq >= one.mark
        union all
        select 1 from hf.outbox o
        where o.edge = held.edge and o.part = one.part and o.due_at is not null and o.seq < one.mark
      ) as each limit $4) as counted) as counted
    cross join lateral (
      select coalesce(max(extract(epoch from clock_timestamp() - at) * 1000), 0)::float8 as age
      from unnest(held.parts, held.marks) as one(part, mark) cross join lateral (
        (select at from hf.outbox o where o.edge = held.edge and o.part = one.part
          and o.due_at is null and o.seq >= one.mark
          and ${isNoneOf(`select key from (${FAILED}) as failed`)}
          order by o.seq limit 1)
        union all
        (select at from hf.outbox o where o.edge = held.edge and o.part = one.part
          and o.error is not null and o.due_at < 'infinity' limit $4)
        union all
        (select at from hf.outbox o where o.edge = held.edge and o.part = one.part
          and o.due_at = '-infinity' limit $4)) as either) as oldest`
