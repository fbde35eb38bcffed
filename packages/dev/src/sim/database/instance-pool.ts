/**
 * A pool of PostgreSQL instances that are booted once and restored from a snapshot for each seed.
 *
 * Booting PostgreSQL takes seconds, and restoring its memory takes a few milliseconds. The first
 * database of every system uses the first instance, the second database uses the second, and so on.
 * Each instance has a snapshot of the empty database and one for each set of migrations. A service's
 * migrations start from a snapshot that has only Holdfast's tables.
 *
 * Invariants:
 *   seeds-start-from-identical-state: Every seed starts from identical state. Memory snapshots are used only if two
 *     restores of the first one give the same results. Otherwise the instances use slower snapshots that do not depend
 *     on PGlite's internals.
 *   postgres-runs-inside-a-context: PostgreSQL runs only inside a `DatabaseContext`. Otherwise it could set a real
 *     timer that fires during a later run.
 */
import {
  type Rows,
  type ConnectionPool,
  librariesFor,
  type FeatureTables,
  migrate,
  type Migration,
  openDatabase,
} from 'holdfast/internal'
import { runAs } from '../kernel/current-process.ts'
import { initdbCache, readCached, writeCached } from '../node/disk-cache.ts'
import { RandomStream } from '../kernel/prng.ts'
import { openPrivateServer } from './lockstep/private-server.ts'
import { REPLACE_NOTIFY_SQL } from './notifications.ts'
import { DatabaseContext } from './server-clock.ts'
import type { DatabaseSnapshot, OpenPostgres, Postgres } from './postgres.ts'
import { withoutTimeouts } from './session-settings.ts'

/**
 * Databases boot one day before the simulation starts, so that none of their timestamps are in the
 * future.
 */
const BOOT_US = -86_400_000_000

/** The maximum number of migrated snapshots per instance. Each takes about 20 MB. */
const SNAPSHOTS_MAX = 12

/** Lists the tables that the migrations created, as quoted, schema-qualified names. */
const TABLES = `
  select format('%I.%I', n.nspname, c.relname) as name
  from pg_class c join pg_namespace n on n.oid = c.relnamespace
  where c.relkind in ('r', 'p') and n.nspname not in ('pg_catalog', 'information_schema')
  order by n.nspname, c.relname
  limit 200`

type Libraries = readonly string[] | undefined

interface Instance {
  /** An instance cannot unload a library, so other extensions need a new instance. */
  readonly libraries: Libraries
  /** The further libraries that programs needed in earlier runs. */
  readonly learned: readonly string[]
  readonly postgres: Postgres
  readonly empty: DatabaseSnapshot
  /** Snapshots keyed by their migrations and whether they are warmed up, least recently used first. */
  readonly migrated: Map<string, DatabaseSnapshot>
}

/** The database of a service, or one on which programs run a worker. */
export type WarmupKind = 'service' | 'worker'

/** What a database contains at the start of a run. */
export interface DatabaseContents {
  readonly migrations: readonly Migration[]
  readonly features?: readonly FeatureTables[] | undefined
  /** Selects the warm-up statements that are prepared in it. @defaultValue none */
  readonly warmup?: WarmupKind | undefined
}

/** The PostgreSQL instances of this process. */
export class InstancePool {
  readonly #open: OpenPostgres
  readonly #instances: Instance[] = []
  /**
   * Whether memory snapshots restore exactly. Only the first instance is tested, because all run
   * the same code.
   */
  #isExact: boolean | undefined
  readonly #statements = new Map<WarmupKind, readonly string[]>()
  readonly #libraries = new WeakMap<readonly Migration[], Libraries>()

  constructor(open: OpenPostgres) {
    this.#open = open
  }

  /** Returns one database for each entry, with its migrations applied and no other data. */
  async resetDatabases(contents: readonly DatabaseContents[]): Promise<readonly Postgres[]> {
    const databases: Postgres[] = []
    for (const [index, { migrations, features = [], warmup }] of contents.entries()) {
      const statements = (warmup && this.#statements.get(warmup)) ?? []
      const libraries = this.#librariesOf(migrations)
      const existing = this.#instances[index]
      const isSame = existing !== undefined && existing.libraries?.join() === libraries?.join()
      const late = isSame ? existing.postgres.lateLibraries : []
      const learned = isSame ? [...existing.learned, ...late] : []
      const instance = isSame && late.length === 0 ? existing : await this.#boot(libraries, learned)
      this.#instances[index] = instance
      databases.push(await resetInstance(instance, migrations, features, statements))
    }
    return databases
  }

  /** True until `setWarmupStatements` has been called. A server's snapshot has no prepared statements. */
  needsWarmupStatements(kind: WarmupKind): boolean {
    return !this.#statements.has(kind) && this.#open !== openPrivateServer
  }

  /** Sets the statements to prepare in every later snapshot of this kind of database. */
  setWarmupStatements(kind: WarmupKind, statements: readonly string[]): void {
    this.#statements.set(kind, statements)
  }

  #librariesOf(migrations: readonly Migration[]): Libraries {
    if (!this.#libraries.has(migrations))
      this.#libraries.set(migrations, librariesFor(migrations.map(({ sql }) => sql).join('\n')))
    return this.#libraries.get(migrations)
  }

  async #boot(libraries: Libraries, learned: readonly string[]): Promise<Instance> {
    const needs = { libraries, learned }
    if (this.#open === openPrivateServer) {
      const postgres = await runInBootContext(openPrivateServer)
      return { ...needs, postgres, empty: postgres.empty, migrated: new Map() }
    }
    if (this.#isExact !== undefined) return this.#bootWith(this.#isExact, needs)
    const first = await this.#bootWith(true, needs)
    this.#isExact = await restoresExactly(first)
    return this.#isExact ? first : this.#bootWith(false, needs)
  }

  async #bootWith(
    isExact: boolean,
    needs: Pick<Instance, 'libraries' | 'learned'>,
  ): Promise<Instance> {
    const { libraries: declared, learned } = needs
    const libraries = learned.length === 0 ? declared : [...(declared ?? []), ...learned]
    return runInBootContext(async () => {
      const initdb = { runRepeatably: runInBootContext, cache: initdbCache }
      const postgres = await this.#open({ isExact, initdb, libraries })
      warmUp(postgres)
      return { ...needs, postgres, empty: await postgres.takeSnapshot([]), migrated: new Map() }
    })
  }
}

/** Triggers PostgreSQL's lazy loading once, so that the snapshot includes the loaded code. */
function warmUp(postgres: Postgres): void {
  const stream = new RandomStream(0, 'warm-up')
  postgres.seed(() => stream.bits())
  postgres.script('do $$ begin perform 1; end $$; select gen_random_uuid(), random(), now()')
  postgres.script(REPLACE_NOTIFY_SQL)
  postgres.query('select $1::text, $2::int, $3::jsonb', ['a', 1, '{}'])
}

async function resetInstance(
  instance: Instance,
  migrations: readonly Migration[],
  features: readonly FeatureTables[],
  statements: readonly string[],
): Promise<Postgres> {
  const { postgres, migrated } = instance
  const used = features.filter(({ isUsed }) => isUsed).map(({ name }) => name)
  const key = JSON.stringify([migrations, used, statements.length])
  const cached = migrated.get(key)
  migrated.delete(key)
  if (cached !== undefined) {
    migrated.set(key, cached)
    await postgres.restore(cached)
    return postgres
  }
  migrated.set(key, await loadOrMigrate(instance, key, { migrations, features, statements }))
  const [oldest] = migrated.keys()
  if (migrated.size > SNAPSHOTS_MAX && oldest !== undefined) migrated.delete(oldest)
  return postgres
}

async function loadOrMigrate(
  instance: Instance,
  key: string,
  contents: Pick<DatabaseContents, 'migrations'> & {
    readonly features: readonly FeatureTables[]
    readonly statements: readonly string[]
  },
): Promise<DatabaseSnapshot> {
  const { postgres, empty } = instance
  const { migrations, features, statements } = contents
  const { portability } = postgres
  const getKey = (): string => `${portability?.identify(empty)} ${key} ${statements.join()}`
  const saved = portability && readCached(getKey)
  if (portability !== undefined && saved !== undefined) return portability.import(saved, empty)
  const hasOnlyFramework = migrations.length === 0 && statements.length === 0
  await (hasOnlyFramework ? postgres.restore(empty) : resetInstance(instance, [], features, []))
  await runInBootContext(async (world) => {
    // A snapshot does not include the source of randomness, which an earlier run may have set.
    const stream = new RandomStream(0, 'migrations')
    postgres.seed(() => stream.bits())
    await migrate(openDatabase(createDirectPool(postgres), world), migrations, { features })
  })
  const snapshot = await runInBootContext(async () => takeWarmSnapshot(postgres, statements))
  writeCached(getKey, () => portability?.export(snapshot, empty))
  return snapshot
}

/**
 * Takes a snapshot in which the framework's statements are prepared and the application's tables
 * are in the catalog cache.
 */
async function takeWarmSnapshot(
  postgres: Postgres,
  statements: readonly string[],
): Promise<DatabaseSnapshot> {
  const { rows } = postgres.query(TABLES, [])
  const tableQueries = rows.map(({ name }) => `select * from ${String(name)} where false`)
  return postgres.takeSnapshot([...statements, ...tableQueries])
}

/** Returns true if two restores of the same snapshot behave identically. */
async function restoresExactly({ postgres, empty }: Instance): Promise<boolean> {
  const fingerprints: string[] = []
  for (let time = 0; time < 2; time += 1) {
    await postgres.restore(empty)
    fingerprints.push(await runInBootContext(async () => fingerprint(postgres)))
  }
  await postgres.restore(empty)
  return fingerprints[0] === fingerprints[1]
}

function fingerprint(postgres: Postgres): string {
  const stream = new RandomStream(1, 'fingerprint')
  postgres.seed(() => stream.bits())
  postgres.script(
    'create table fingerprint (id serial primary key, at timestamptz default now(), ref uuid default gen_random_uuid())',
  )
  postgres.query('insert into fingerprint select from generate_series(1, $1)', [50])
  const { rows } = postgres.query(
    `select max(id)::int, min(at), min(ref::text), random(), pg_current_wal_lsn()::text,
       pg_current_xact_id()::text, 'fingerprint'::regclass::oid::int from fingerprint`,
    [],
  )
  return JSON.stringify(rows)
}

async function runInBootContext<T>(
  action: (world: DatabaseContext['world']) => Promise<T>,
): Promise<T> {
  const actor = new DatabaseContext('boot', 0, { nowUs: BOOT_US })
  return runAs(actor, async () => action(actor.world))
}

/**
 * Creates connections without latency, for migrations. Nothing else runs while databases are being
 * set up.
 */
function createDirectPool(postgres: Postgres): ConnectionPool {
  return {
    exclusive: true,
    acquire: async () => ({
      // As with any driver, the row type is the caller's unchecked claim.
      query: async (text, params = []) =>
        postgres.query(withoutTimeouts(text), params) as Rows<never>,
      script: async (text) => postgres.script(withoutTimeouts(text)),
      release: () => {
        if (postgres.isInTransaction) postgres.script('rollback')
      },
    }),
    close: async () => {},
  }
}
