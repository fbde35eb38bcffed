/**
 * Reads when the work that is stored in the databases is due: delayed events, and the `dueWork` of
 * each feature. The liveness check, the skipping of idle time and the fault windows apply to all of it.
 */
import {
  delayedEventWork,
  type DueWork,
  type EventRoute,
  FEATURES,
  type System,
} from 'holdfast/internal'
import type { DatabaseServer } from '../../database/server.ts'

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
  readonly #system: System
  readonly #allSources: readonly DueWork[]
  readonly #sources = new Map<DatabaseServer, readonly DueWork[]>()

  constructor(
    servers: ReadonlyMap<string, DatabaseServer>,
    removed: readonly EventRoute[],
    system: System,
  ) {
    this.#servers = servers
    this.#system = system
    this.#allSources = [
      delayedEventWork(removed),
      ...FEATURES.flatMap(({ dueWork }) => dueWork ?? []),
    ]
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

  #read(server: DatabaseServer, { query, recurring }: DueWork): readonly DurableTimer[] {
    const rows = server.peekCommitted(`
      select name, (extract(epoch from due_at) * 1000)::float8 as due_ms, timers::int, detail::text,
        (extract(epoch from ${recurring === undefined ? 'due_at' : 'slot_at'}) * 1000)::float8 as slot_ms
      from (${query(this.#system.services)}) as source order by name, due_at`)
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

  #sourcesOf(server: DatabaseServer): readonly DueWork[] {
    const exists = ({ table }: DueWork): boolean => server.hasTable(table)
    const sources = this.#sources.get(server) ?? this.#allSources.filter(exists)
    this.#sources.set(server, sources)
    return sources
  }
}
