/**
 * A service registry stored in a PostgreSQL database that all processes can reach.
 *
 * Each instance has a row that it updates with a heartbeat every few seconds. After three missed
 * heartbeats, lookups no longer return it. A stale row costs only a failed connection attempt,
 * because the registry only determines where a call is tried first.
 *
 * Invariants:
 *   G1. All timestamps come from the database, so the instances' clocks do not matter.
 *   G2. An instance that shuts down cleanly is removed immediately. One that crashes expires within
 *       `EXPIRY_S`.
 *   G3. A registry outage does not stop an instance from running. The instance keeps retrying its
 *       heartbeat.
 */
import type { Lookup } from '../../rpc/discovery/index.ts'
import { type ConnectionPool, type Database, openDatabase } from '../../db/index.ts'
import type { World } from '../../base/world/index.ts'

/** The registration of an instance, which is renewed until `stop` is called. */
export interface Registration {
  stop(): Promise<void>
}

/** The heartbeat interval, before jitter of ±20%. */
const HEARTBEAT_INTERVAL_MS = 5_000

/** How long a registration stays valid after the last heartbeat, in seconds. */
const EXPIRY_S = 15

/** The timeout for each registry query. */
const TIMEOUT_MS = 2_000

const CREATE_TABLES = `
  select pg_advisory_xact_lock(4851091);
  -- "if not exists" would need the privilege to create schemas even if this one exists.
  do $$ begin if to_regnamespace('hf_registry') is null then create schema hf_registry; end if; end $$;
  create table if not exists hf_registry.instance (
    name    text        not null,
    origin  text        not null,
    seen_at timestamptz not null default now(),
    primary key (name, origin)
  )`

const UPSERT_INSTANCE = `
  insert into hf_registry.instance (name, origin) values ($1, $2)
  on conflict (name, origin) do update set seen_at = now()`

const FIND_INSTANCES = `
  select origin from hf_registry.instance
  where name = $1 and seen_at > now() - make_interval(secs => $2)
  order by origin`

const DELETE_INSTANCE = 'delete from hf_registry.instance where name = $1 and origin = $2'

/** Deletes the rows of instances that crashed long ago. It runs with every heartbeat. */
const DELETE_EXPIRED = "delete from hf_registry.instance where seen_at < now() - interval '1 day'"

/** A process's client for the service registry. */
export class Registry {
  readonly #database: Database
  readonly #world: Pick<World, 'clock' | 'timers' | 'random'>
  #hasTables = false

  constructor(connections: ConnectionPool, world: Pick<World, 'clock' | 'timers' | 'random'>) {
    this.#database = openDatabase(connections, world)
    this.#world = world
  }

  /** Creates a lookup that returns the live instances of `name`. */
  lookup(name: string): Lookup {
    return async () => {
      await this.#ensureTables()
      const { rows } = await this.#database.query<{ origin: string }>(
        FIND_INSTANCES,
        [name, EXPIRY_S],
        {
          timeoutMs: TIMEOUT_MS,
        },
      )
      return { origins: rows.map(({ origin }) => origin) }
    }
  }

  /**
   * Registers an instance and sends heartbeats until it is stopped. Resolves after the first
   * attempt, even if that fails.
   */
  async announce(name: string, origin: string): Promise<Registration> {
    const { timers, random } = this.#world
    let cancel: (() => void) | undefined
    let isStopped = false
    const runHeartbeat = async (): Promise<void> => {
      await this.#sendHeartbeat(name, origin)
      if (isStopped) return
      const delayMs = HEARTBEAT_INTERVAL_MS * (0.8 + 0.4 * random.float())
      cancel = timers.after(delayMs, () => {
        heartbeat = runHeartbeat()
      })
    }
    let heartbeat = runHeartbeat()
    await heartbeat
    const stop = async (): Promise<void> => {
      isStopped = true
      cancel?.()
      await heartbeat
      await this.#tryQuery(DELETE_INSTANCE, [name, origin])
    }
    return { stop }
  }

  async close(): Promise<void> {
    await this.#database.close()
  }

  async #sendHeartbeat(name: string, origin: string): Promise<void> {
    try {
      await this.#ensureTables()
    } catch {
      return
    }
    await this.#tryQuery(UPSERT_INSTANCE, [name, origin])
    await this.#tryQuery(DELETE_EXPIRED, [])
  }

  /**
   * G3: errors are ignored because the next heartbeat retries. It also recreates the tables, in
   * case the database was replaced.
   */
  async #tryQuery(text: string, params: readonly unknown[]): Promise<void> {
    await this.#database.query(text, params, { timeoutMs: TIMEOUT_MS }).catch(() => {
      this.#hasTables = false
    })
  }

  async #ensureTables(): Promise<void> {
    if (this.#hasTables) return
    await this.#database.transaction({ timeoutMs: TIMEOUT_MS }, (tx) => tx.script(CREATE_TABLES))
    this.#hasTables = true
  }
}
