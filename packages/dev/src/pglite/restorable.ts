/**
 * A PGlite database for tests that can be reset to its freshly migrated state in milliseconds.
 *
 * Creating a database takes a second. Truncating tables leaves sequences and statistics behind, and
 * rolling back a transaction hides what happens at commit. Restoring the database's memory has none
 * of these problems and takes about 3 ms.
 *
 * Invariants:
 *   R1. After `restore`, every row, sequence, transaction ID and object ID matches the snapshot.
 *       Clocks and randomness are not reset.
 *   R2. Restoring memory depends on PGlite's internals, so a self-test first runs the same
 *       statements before and after a restore. If the results differ or the test fails, `restore`
 *       reopens the database from a dump, which is slower but equally exact.
 */
import { PGlite, type PGliteOptions } from '@electric-sql/pglite'
import { readSchema } from 'holdfast/internal'
import { Snapshotter, type PgliteModule, type Snapshot } from './snapshot.ts'

/** Options for `restorable`. */
export interface RestorableOptions {
  /**
   * The SQL texts, or a folder of `NAME.sql` and `NAME/migration.sql` files that are applied in the
   * order of their names. A folder without SQL, or with other migrations, is rejected with
   * HF_MIGRATION_INVALID.
   */
  readonly migrations?: URL | readonly string[]
  /** Options passed to PGlite, such as extensions. */
  readonly pglite?: PGliteOptions
  /**
   * The restore method. `dump` always reopens the database from its files.
   *
   * @defaultValue 'memory'
   */
  readonly by?: 'memory' | 'dump'
}

/** Uses fewer buffers than the default, because a restore has to copy them. */
const SETTINGS = ['-c', 'shared_buffers=2MB', '-c', 'wal_buffers=256kB', '-c', 'autovacuum=off']

/** The state to restore, as either a memory snapshot or a dump of all files. */
type SavedState =
  | { readonly snapshot: Snapshot; readonly snapshotter: Snapshotter }
  | { readonly files: Blob }

/**
 * Opens a database, applies the migrations and takes a snapshot of the result.
 *
 * @example
 * const shop = await restorable({ migrations: ['create table orders (id serial primary key)'] })
 * beforeEach(() => shop.restore())
 */
export async function restorable(options: RestorableOptions = {}): Promise<Restorable> {
  const texts = await loadMigrations(options.migrations ?? [])
  const database = await open(options.pglite, undefined)
  for (const text of texts) {
    await database.exec(text)
  }
  return Restorable.of(database, options)
}

/** A database together with a saved state to which it can be restored. */
export class Restorable {
  readonly #options: RestorableOptions
  readonly #saved: SavedState
  #database: PGlite

  private constructor(database: PGlite, saved: SavedState, options: RestorableOptions) {
    this.#database = database
    this.#saved = saved
    this.#options = options
  }

  /** Saves the current state of the database as the state to restore. */
  static async of(database: PGlite, options: RestorableOptions): Promise<Restorable> {
    await warmUp(database)
    const files = await dumpFiles(database)
    const exact = options.by === 'dump' ? undefined : await takeVerifiedSnapshot(database)
    if (exact !== undefined) return new Restorable(database, exact, options)
    await database.close()
    return new Restorable(await open(options.pglite, files), { files }, options)
  }

  /**
   * The current database. Read it again after each restore, because restoring a dump creates a new
   * instance.
   */
  get database(): PGlite {
    return this.#database
  }

  /**
   * The restore method in use. It is `dump` if that was requested or if restoring memory failed its
   * self-test.
   */
  get by(): 'memory' | 'dump' {
    return 'snapshot' in this.#saved ? 'memory' : 'dump'
  }

  /**
   * Restores the saved state and returns the database.
   *
   * @throws an error (effect none) if a transaction is open
   */
  async restore(): Promise<PGlite> {
    const saved = this.#saved
    if ('snapshot' in saved) {
      await waitUntilIdle(this.#database)
      saved.snapshotter.restore(saved.snapshot)
      return this.#database
    }
    await this.#database.close()
    this.#database = await open(this.#options.pglite, saved.files)
    return this.#database
  }

  async close(): Promise<void> {
    await this.#database.close()
  }
}

async function open(options: PGliteOptions = {}, files: Blob | undefined): Promise<PGlite> {
  return PGlite.create({
    initDbStartParams: ['--wal-segsize=1'],
    startParams: [...PGlite.defaultStartParams, ...SETTINGS],
    ...options,
    ...(files === undefined ? {} : { loadDataDir: files }),
  })
}

/**
 * Dumps all files. Without the checkpoint, a database opened from the dump would run recovery and
 * skip sequence values.
 */
async function dumpFiles(database: PGlite): Promise<Blob> {
  await database.exec('checkpoint')
  return database.dumpDataDir('none')
}

/** Triggers PostgreSQL's lazy initialization, so that the snapshot includes it. */
async function warmUp(database: PGlite): Promise<void> {
  await database.exec('do $$ begin perform gen_random_uuid(), random(), now(); end $$')
}

/**
 * Takes a snapshot, and returns it only if the database behaves identically before and after a
 * restore.
 */
async function takeVerifiedSnapshot(database: PGlite): Promise<SavedState | undefined> {
  try {
    const snapshotter = new Snapshotter(getInternals(database))
    const snapshot = snapshotter.take()
    const fingerprints: string[] = []
    for (let attempt = 0; attempt < 2; attempt += 1) {
      fingerprints.push(await fingerprint(database))
      snapshotter.restore(snapshot)
    }
    return fingerprints[0] === fingerprints[1] ? { snapshotter, snapshot } : undefined
  } catch {
    return undefined
  }
}

async function fingerprint(database: PGlite): Promise<string> {
  await database.exec(`
    create table hf_fingerprint (id serial primary key, text text);
    insert into hf_fingerprint (text) select repeat('x', id) from generate_series(1, 50) as id`)
  const { rows } = await database.query(
    `select max(id), pg_current_wal_lsn()::text as lsn, pg_current_xact_id()::text as xid,
       'hf_fingerprint'::regclass::oid::int as oid, count(*)::int as tables
     from hf_fingerprint, pg_class group by 4`,
  )
  return JSON.stringify(rows)
}

/** Waits for running statements to finish, and throws if a transaction is open. */
async function waitUntilIdle(database: PGlite): Promise<void> {
  await database.query('select 1')
  if (database.isInTransaction()) {
    throw new Error('a transaction is open: commit or roll it back before restoring the database')
  }
}

function getInternals(database: PGlite): PgliteModule {
  // PGlite declares only the generic Emscripten module type, but these members exist in every
  // build.
  return database.Module as unknown as PgliteModule
}

async function loadMigrations(migrations: URL | readonly string[]): Promise<readonly string[]> {
  if (!(migrations instanceof URL)) return migrations
  return (await readSchema(migrations)).map(({ sql }) => sql)
}
