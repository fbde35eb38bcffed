/**
 * The extension point through which a component tells the simulator when its stored work is due.
 *
 * The simulator cannot learn this from the component's timers, because background workers poll. To
 * add a kind of work, append a `TimerSource` to `TIMER_SOURCES`. The liveness check, the skipping of
 * idle time and the fault windows then apply to it.
 */
import { projectionLabel, type System } from 'holdfast/internal'
import type { DatabaseServer } from '../../database/server.ts'
import { IS_DELAYED_EVENT } from '../../checks/invariants/liveness.ts'

interface Conditions {
  readonly isAwaited: string
  /** The labels of the versions that the latest release declares. */
  readonly projections: readonly string[]
}

/** A table whose rows become due at a time on the database's clock. */
export interface TimerSource {
  /** The table. Databases that do not have it are not queried. */
  readonly table: string
  /**
   * Selects one row per group of timers that are due at about the same time, with these columns:
   *
   * - `name` (text): describes the group in reports. For recurring work, it must be unique.
   * - `due_at` (timestamptz): when the group's earliest timer is due. It is null for work that
   *   only an operator can resume, which is reported like a dead letter.
   * - `timers` (integer): the number of timers in the group.
   * - `detail` (text or null): what a report should add, such as the last error.
   * - `slot_at` (timestamptz, only for recurring work): the slot that `due_at` belongs to. They
   *   differ while a run is retried.
   *
   * The result is cached until the next commit, so the query must not read the clock. `isAwaited`
   * is a condition that selects the outbox rows that a run must deliver.
   */
  readonly query: (conditions: Conditions) => string
  /**
   * Set for work that recurs forever, which never keeps a run alive. `stop` is a statement after
   * which none of it becomes due again. Without it, a run ends only after every timer has fired.
   */
  readonly recurring?: { readonly stop: string }
}

/** A schedule that has failed more often than this no longer interrupts a skip. */
const SCHEDULE_ATTEMPTS_MAX = 8

/** A projection that has failed more often than this needs an operator. */
const PROJECTION_ATTEMPTS_MAX = 5

const TIMER_SOURCES: readonly TimerSource[] = [
  {
    table: 'hf.outbox',
    query: ({ isAwaited }) => `
      select concat('delayed event ', headers ->> 'event', ' on ', edge) as name,
        min(due_at) as due_at, count(*) as timers, null as detail
      from hf.outbox where ${IS_DELAYED_EVENT} and ${isAwaited}
      group by 1, date_trunc('second', due_at)`,
  },
  {
    table: 'hf.saga',
    // A claimed saga is running now. Its `wake_at` is only the expiry of the claim.
    query: () => `
      select concat('saga ', name, ' ', id) as name, 1 as timers, stuck_reason as detail,
        case when owner is null then wake_at else least(wake_at, updated_at) end as due_at
      from hf.saga
      where expires_at is null and not is_paused
        and coalesce(isfinite(wake_at), stuck_reason is not null)`,
  },
  {
    table: 'hf.projection',
    query: ({ projections }) => `
      select concat('projection ', name, '@', version) as name, 1 as timers, last_error as detail,
        case when attempts <= ${PROJECTION_ATTEMPTS_MAX}
          then coalesce(retry_at, oldest, target_at, pg_postmaster_start_time()) end as due_at
      from hf.projection p, lateral (
        select min(recorded_at) as oldest from hf.projection_backlog(p, 1, is_inline)) as backlog
      where (oldest is not null or state = 'building')
        and concat(name, '@', version) = any('{${projections.join(',')}}')`,
  },
  {
    table: 'hf.follower',
    // An incomplete backfill has been due since its last claim.
    query: () => `
      select concat('backfill of the follower ', name) as name, 1 as timers, last_error as detail,
        claimed_until - interval '10 seconds' as due_at
      from hf.follower where completed_at is null`,
  },
  {
    table: 'hf.schedule',
    query: () => `
      select concat('schedule ', name) as name, next_at as due_at, 1 as timers, null as detail, slot_at
      from hf.schedule where isfinite(next_at) and attempts <= ${SCHEDULE_ATTEMPTS_MAX}`,
    recurring: { stop: `update hf.schedule set next_at = '2200-01-01'` },
  },
]

/** A group of timers that are stored in a database. */
export interface DurableTimer {
  readonly database: string
  readonly name: string
  /**
   * The simulated time at which the earliest timer is due, unless the database's clock jumps. It is
   * infinite if the work needs an operator.
   */
  readonly atUs: number
  readonly count: number
  readonly detail: string | undefined
  readonly isRecurring: boolean
  /** For recurring work, the slot as milliseconds on the database's clock. */
  readonly slotMs: number
}

/** Reads the durable timers of one run. Call its methods only while no transaction is open. */
export class DurableTimers {
  readonly #servers: ReadonlyMap<string, DatabaseServer>
  readonly #conditions: Conditions
  readonly #sources = new Map<DatabaseServer, readonly TimerSource[]>()

  constructor(
    servers: ReadonlyMap<string, DatabaseServer>,
    isAwaited: string,
    { services }: System,
  ) {
    this.#servers = servers
    const projections = services.flatMap((each) => each.projections.map(projectionLabel))
    this.#conditions = { isAwaited, projections }
  }

  /** Returns the timers of all databases, earliest first. */
  list(): readonly DurableTimer[] {
    return [...this.#servers.values()]
      .flatMap((server) => this.#sourcesOf(server).flatMap((each) => this.#read(server, each)))
      .toSorted((one, other) => (one.atUs === other.atUs ? 0 : one.atUs - other.atUs))
  }

  /** Prevents all recurring work from becoming due again. */
  stopRecurring(): void {
    for (const server of this.#servers.values())
      for (const { recurring } of this.#sourcesOf(server))
        if (recurring !== undefined) server.write(recurring.stop)
  }

  #read(server: DatabaseServer, { query, recurring }: TimerSource): readonly DurableTimer[] {
    const rows = server.peekCommitted(`
      select name, (extract(epoch from due_at) * 1000)::float8 as due_ms, timers::int, detail::text,
        (extract(epoch from ${recurring === undefined ? 'due_at' : 'slot_at'}) * 1000)::float8 as slot_ms
      from (${query(this.#conditions)}) as source order by name, due_at`)
    return rows.map(({ name, due_ms: dueMs, slot_ms: slotMs, timers, detail }) => ({
      database: server.name,
      name: String(name),
      atUs: dueMs === null ? Infinity : server.toSimulatedUs(Number(dueMs)),
      count: Number(timers),
      detail: typeof detail === 'string' ? detail : undefined,
      isRecurring: recurring !== undefined,
      slotMs: Number(slotMs),
    }))
  }

  #sourcesOf(server: DatabaseServer): readonly TimerSource[] {
    const exists = ({ table }: TimerSource): boolean => server.hasTable(table)
    const sources = this.#sources.get(server) ?? TIMER_SOURCES.filter(exists)
    this.#sources.set(server, sources)
    return sources
  }
}
