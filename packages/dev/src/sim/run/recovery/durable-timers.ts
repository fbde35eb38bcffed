/**
 * Reads when the work that is stored in the databases is due: delayed events, and the `dueWork` of
 * each feature. The liveness check, the skipping of idle time and the fault windows apply to all of it.
 */
import {
  eventWork,
  type DueWork,
  type EventRoute,
  ALL_TABLES,
  tablesFor,
  type System,
} from 'holdfast/internal'
import type { DatabaseServer } from '../../database/server.ts'
import type { RunningJobs } from '../../features/jobs/running-jobs.ts'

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
  /** True for a job whose attempt is alive. `atUs` is then the attempt's next timer. */
  readonly isRunning: boolean
  /** True for a job or a workflow that a worker has claimed, even if that worker has died. */
  readonly isClaimed: boolean
  /** See `DueWork.query` for these six. */
  readonly isAwaited: boolean
  readonly isFallback: boolean
  readonly isEndless: boolean
  readonly parent: string | undefined
  readonly account: string | undefined
  readonly schedule: TimerSchedule | undefined
}

/** The schedules to which a timer belongs. */
export interface TimerSchedule {
  readonly name: string
  readonly cron: string
  readonly timeZone: string
  readonly mayDrop: boolean
}

/** Reads the durable timers of one run. Call its methods only while no transaction is open. */
export class DurableTimers {
  readonly #servers: ReadonlyMap<string, DatabaseServer>
  readonly #system: System
  readonly #jobs: RunningJobs
  readonly #allSources: readonly DueWork[]
  readonly #sources = new Map<DatabaseServer, readonly DueWork[]>()

  constructor(
    servers: ReadonlyMap<string, DatabaseServer>,
    removed: readonly EventRoute[],
    system: System,
    jobs: RunningJobs,
  ) {
    this.#jobs = jobs
    this.#servers = servers
    this.#system = system
    this.#allSources = [eventWork(removed), ...ALL_TABLES.flatMap(({ dueWork }) => dueWork ?? [])]
  }

  /** Returns the timers of all databases, earliest first. */
  list(): readonly DurableTimer[] {
    return [...this.#servers.values()]
      .flatMap((server) =>
        inheritEndless(this.#sourcesOf(server).flatMap((each) => this.#read(server, each))),
      )
      .toSorted((one, other) => (one.atUs === other.atUs ? 0 : one.atUs - other.atUs))
  }

  /** True if an attempt of a job is alive. It can be read during a transaction. */
  get hasRunningJobs(): boolean {
    return this.#jobs.listDueTimes().size > 0
  }

  /** Extends the leases that running jobs would have renewed during a skip. */
  carryJobLeases(skippedUs: number): void {
    this.#jobs.extendLeases((service) => this.#findDatabases(service), skippedUs)
  }

  /** Prevents all recurring work from becoming due again. */
  stopRecurring(): void {
    for (const server of this.#servers.values())
      for (const { recurring } of this.#sourcesOf(server))
        if (recurring !== undefined) server.write(recurring.stop)
  }

  #findDatabases(service: string): readonly DatabaseServer[] {
    return [...this.#servers.values()].filter((each) => each.service === service)
  }

  #read(server: DatabaseServer, source: DueWork): readonly DurableTimer[] {
    const { recurring } = source
    const [owner] = server.name.split('/')
    const shards = [...this.#servers.keys()].filter((name) => name.split('/')[0] === owner).length
    const database = { service: server.service, shards }
    const rows = server.peekCommitted(`
      select name, (extract(epoch from due_at) * 1000)::float8 as due_ms, timers::int, detail::text,
        (extract(epoch from ${recurring === undefined ? 'due_at' : 'slot_at'}) * 1000)::float8 as slot_ms, optional.*
      from (${source.query(this.#system.services, database)}) as source, jsonb_to_record(to_jsonb(source))
        as optional(running_job text, is_awaited boolean, is_fallback boolean, is_endless boolean, parent text,
          account text, schedule text)
      order by name, due_at`)
    const running = this.#jobs.listDueTimes()
    return rows.map(({ name, due_ms: dueMs, slot_ms: slotMs, timers, detail, parent, ...row }) => ({
      database: server.name,
      name: String(name),
      atUs:
        running.get(String(row['running_job'])) ??
        (dueMs === null ? Infinity : server.toSimulatedUs(Number(dueMs))),
      count: Number(timers),
      detail: typeof detail === 'string' ? detail : undefined,
      isRecurring: recurring !== undefined,
      slotMs: Number(slotMs),
      isRunning: running.has(String(row['running_job'])),
      isClaimed: typeof row['running_job'] === 'string',
      isAwaited: row['is_awaited'] === true,
      isFallback: row['is_fallback'] === true,
      isEndless: row['is_endless'] === true,
      parent: typeof parent === 'string' ? parent : undefined,
      account: typeof row['account'] === 'string' ? row['account'] : undefined,
      schedule: typeof row['schedule'] === 'string' ? JSON.parse(row['schedule']) : undefined,
    }))
  }

  #sourcesOf(server: DatabaseServer): readonly DueWork[] {
    const exists = ({ table }: DueWork): boolean => server.hasTable(table)
    // A program can start a worker at any time, which creates the tables that it needs.
    const owner = this.#system.services.find(({ name }) => name === server.service)
    const known = this.#sources.get(server)
    const tables = owner ? tablesFor({ service: owner, hasReplicas: false }) : []
    const isComplete = ALL_TABLES.filter(({ name }) =>
      tables.some((each) => each.name === name && each.isUsed),
    )
      .flatMap(({ dueWork }) => dueWork ?? [])
      .every((each) => known?.includes(each))
    const sources = known !== undefined && isComplete ? known : this.#allSources.filter(exists)
    this.#sources.set(server, sources)
    return sources
  }
}

/** Marks the descendants of endless work as endless, unless they have an error. */
function inheritEndless(timers: readonly DurableTimer[]): readonly DurableTimer[] {
  const byName = new Map(timers.map((each) => [each.name, each]))
  const isEndless = (timer: DurableTimer | undefined): boolean =>
    timer !== undefined &&
    timer.detail === undefined &&
    (timer.isEndless || (timer.parent !== undefined && isEndless(byName.get(timer.parent))))
  return timers.map((each) => ({ ...each, isEndless: isEndless(each) }))
}
