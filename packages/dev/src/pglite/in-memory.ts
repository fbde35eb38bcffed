/**
 * A synchronous in-memory PGlite for the simulator.
 *
 * Each statement is one synchronous exchange of the PostgreSQL wire protocol, so a whole statement
 * runs within a single instant of virtual time. Values are decoded by the parsers of `pg`.
 *
 * Invariants:
 *   in-memory-values-match-pg: Values match those of `pg`. Errors come from PostgreSQL and carry their SQLSTATE in
 *     `code`.
 *   in-memory-database-is-deterministic: PostgreSQL's randomness comes only from `seed`, and it reads the time from the
 *     global clock on each use.
 *   restore-returns-to-snapshot: `restore` returns the database to its state at the snapshot. The state is
 *     bit-identical if the database was opened with `isExact`, and otherwise equivalent to a copy of its files.
 *   snapshot-includes-prepared-statements: An exact snapshot includes the statements listed when it was taken, already
 *     parsed, planned and run once.
 *   lock-wait-can-be-canceled: A statement that must wait for a lock, which only a prepared transaction can hold, sets
 *     a 1 ms timer. `cancel` then ends the statement, which would otherwise wait forever.
 */
import type { PGlite } from '@electric-sql/pglite'
import {
  type DiskCache,
  importPglite,
  type Rows,
  type RowMode,
  hashExtensions,
  HoldfastError,
  installExtensions,
  librariesFor,
  pgliteVersion,
  needsCustomPlan,
  nodeClock,
  nodeRandom,
} from 'holdfast/internal'
import {
  type BackendResponse,
  type Column,
  decodeRows,
  type EncodedMessages,
  type Field,
  encodeParameters,
  type Notification,
  parseResponse,
  parseRowCount,
  toColumn,
  Writer,
} from '../wire/index.ts'
import { withLateOptimization } from './late-optimization.ts'
import {
  exportSnapshot,
  hashMemory,
  importSnapshot,
  measureFunctionTable,
  type PortableModule,
  type PortableSnapshot,
} from './portable-snapshot.ts'
import { Snapshotter, type Snapshot } from './snapshot.ts'

/** A snapshot of a `PgliteMemory`, as either a memory image or a dump of its files. */
export interface PgliteSnapshot {
  readonly '~snapshot': true
  readonly image: Snapshot | undefined
  readonly files: Blob | undefined
  /** The prepared statements in the snapshot, keyed by their SQL text. */
  readonly prepared: ReadonlyMap<string, PreparedStatement>
  /** The number of extension libraries that had been loaded late. */
  readonly lateLibraryCount: number
  /** The sizes of the function table and of the memory, neither of which a restore changes. */
  readonly layout: string
}

/** See `Portability` in the simulator. */
interface Portability {
  identify(base: PgliteSnapshot): string
  export(snapshot: PgliteSnapshot, base: PgliteSnapshot): unknown
  import(data: unknown, base: PgliteSnapshot): Promise<PgliteSnapshot>
}

/** A statement's parsers are functions, so only the names and types of its columns are exported. */
interface Exported extends PortableSnapshot {
  readonly prepared: readonly (readonly [text: string, name: string, fields: readonly Field[]])[]
}

/** Small buffers, a small WAL and no background work minimize what a restore has to copy. */
const SETTINGS = {
  shared_buffers: '2MB',
  wal_buffers: '256kB',
  max_connections: '10',
  max_prepared_transactions: '16',
  max_locks_per_transaction: '16',
  autovacuum: 'off',
  track_activities: 'off',
  track_counts: 'off',
  jit: 'off',
  full_page_writes: 'off',
  synchronous_commit: 'off',
  plan_cache_mode: 'force_generic_plan',
  // This is the timer that signals a lock wait (lock-wait-can-be-canceled).
  deadlock_timeout: '1ms',
}

/** Uses small WAL segments, because they are part of every snapshot. */
const INITDB_ARGS = ['--wal-segsize=1']

/** The library of full-text search, which PostgreSQL loads on first use without CREATE EXTENSION. */
const STEMMERS = 'dict_snowball'

/** How to run a statement for a program's own driver. See `WireRequest` in the simulator. */
interface WireRequest {
  readonly parameterTypes: readonly number[]
  readonly resultFormats: readonly number[]
  readonly describes?: string
}

/** The maximum number of prepared statements. Some programs put values in the text. */
const PREPARED_MAX = 1_000

/** Most runs end before their first vacuum, and so keep the plans of their snapshot. */
export const STATEMENTS_PER_VACUUM = 20_000

const CHANGES_SCHEMA = /\b(create|alter|drop)\b/i
const CREATES_TABLE = /^\s*create\s+(?:table|(?:unique\s+)?index)\b/i
const SETS_SEARCH_PATH = /search_path|^\s*set\s+(?:\w+\s+)?(?:schema|role|authorization)\b/i
const READS_OR_WRITES = /^\s*(?:select|insert|update|delete|with)\b/i
const IS_PLANNED = /^\s*(?:select|insert|update|delete|with|begin|commit|rollback)\b/i

/** The libraries that each CREATE EXTENSION needs. Finding them reads all of PGlite's bundles. */
const librariesByText = new Map<string, readonly string[]>()

interface PreparedStatement {
  readonly statement: string
  /** Set after the first execution. */
  columns: readonly Column[] | undefined
}

/** See `OpenOptions` in the simulator. */
interface Initdb {
  /** Runs `work` with a clock and randomness of its own, which are the same on every call. */
  readonly runRepeatably: <T>(work: () => Promise<T>) => Promise<T>
  readonly cache: Pick<DiskCache, 'read' | 'write'>
}

/** The output of `initdb`. Further databases of this process need it even if the cache is not writable. */
let initdbFiles: Blob | undefined

/** Opens an empty in-memory database. */
export async function openPgliteMemory({
  isExact,
  initdb,
  libraries,
}: {
  readonly isExact: boolean
  /** If it is given, the output of `initdb` is cached. */
  readonly initdb?: Initdb
  /** The extension libraries to load. If it is `undefined`, no extension is available. */
  readonly libraries?: readonly string[] | undefined
}): Promise<PgliteMemory> {
  const files = initdb && (initdbFiles ??= await loadOrRunInitdb(initdb))
  return PgliteMemory.open(files, isExact, libraries)
}

async function loadOrRunInitdb({ runRepeatably, cache }: Initdb): Promise<Blob> {
  // Loading PGlite uses the clock or randomness. The database must be the same whether or not `initdb` has done that.
  await runRepeatably(async () => importPglite())
  // A sample identifies the clock and the randomness that `initdb` gets.
  const sample = await runRepeatably(async () => [nodeClock.wallMs(), nodeRandom.hex(8)])
  const key = JSON.stringify(['initdb', pgliteVersion(), INITDB_ARGS, SETTINGS, sample])
  const cached = cache.read(key)
  if (cached !== undefined) return new Blob([cached])
  const files = await runRepeatably(runInitdb)
  cache.write(key, await files.bytes())
  return files
}

async function runInitdb(): Promise<Blob> {
  const database = await create(undefined)
  const files = await database.dumpDataDir('none')
  await database.close()
  return files
}

/** An in-memory database with a single connection. */
export class PgliteMemory {
  readonly #isExact: boolean
  readonly #libraries: readonly string[] | undefined
  #database: PGlite
  #snapshotter: Snapshotter | undefined
  #randomBits: () => number = () => 0
  /** Prepared statements, keyed by their SQL text. Most statements run many times. */
  readonly #prepared = new Map<string, PreparedStatement>()
  #statementCount = 0
  #statementsSinceVacuum = 0
  #isInTransaction = false
  /** True if the open transaction has changed the schema, which a rollback would change back. */
  #hasUncommittedSchema = false
  /** True once a program has changed a setting that decides what a table name refers to. */
  #hasSearchPath = false
  #hasExtensionFiles = false
  readonly #lateLibraries: string[] = []
  readonly #received: Notification[] = []
  readonly #writer = new Writer()
  readonly #responseChunks: Uint8Array[] = []
  readonly #streamOptions = {
    syncToFs: false,
    // The bytes are a view of PostgreSQL's memory, which the next message overwrites.
    onRawData: (bytes: Uint8Array): void => void this.#responseChunks.push(bytes.slice()),
  }

  // The constructor is private, so that Holdfast's type declarations do not depend on PGlite's.
  private constructor(database: PGlite, isExact: boolean, libraries?: readonly string[]) {
    this.#database = database
    this.#libraries = libraries
    this.#isExact = isExact
    this.#attach()
  }

  static async open(
    files: Blob | undefined,
    isExact: boolean,
    libraries?: readonly string[],
  ): Promise<PgliteMemory> {
    return new PgliteMemory(await create(files), isExact, libraries)
  }

  get isInTransaction(): boolean {
    return this.#isInTransaction
  }

  get lateLibraries(): readonly string[] {
    return this.#lateLibraries
  }

  takeNotifications(): readonly Notification[] {
    return this.#received.splice(0)
  }

  query(
    text: string,
    params: readonly unknown[],
    rowMode: RowMode | WireRequest = 'object',
  ): Rows<Record<string, unknown>> {
    if (READS_OR_WRITES.test(text)) this.#vacuumIfDue()
    if (needsCustomPlan(text)) this.script('set plan_cache_mode = force_custom_plan')
    // The shape of a query determines the type of its rows.
    if (typeof rowMode === 'object')
      return this.#queryEncoded(rowMode.describes ?? text, params, rowMode) as Rows<never>
    const cached = this.#prepared.get(text)
    const prepared = cached ?? { statement: `s${this.#statementCount++}`, columns: undefined }
    const { statement } = prepared
    const writer = this.#writer
    if (cached === undefined) writer.parse(statement, text)
    writer.bind(statement, encodeParameters(params))
    if (prepared.columns === undefined) writer.describePortal()
    writer.execute()
    writer.sync()
    const response = this.#exchange()
    if (response.isParsed) this.#prepared.set(text, prepared)
    if (response.error !== undefined) throw response.error
    prepared.columns ??= (response.fields ?? []).map(toColumn)
    return decodeRows(response, prepared.columns, rowMode)
  }

  /**
   * Stands in for autovacuum. Without it, a long run would read ever more dead rows, with plans that were made for
   * empty tables. It must not precede BEGIN, because an exported snapshot names the next transaction.
   */
  #vacuumIfDue(): void {
    this.#statementsSinceVacuum += 1
    if (this.#statementsSinceVacuum < STATEMENTS_PER_VACUUM || this.#isInTransaction) return
    this.#statementsSinceVacuum = 0
    // It must wait for no lock, because the holder is a prepared transaction on the same backend.
    this.script('vacuum (analyze, skip_locked, truncate false)')
  }

  /** Runs or describes a statement, and returns PostgreSQL's messages without decoding them. */
  #queryEncoded(text: string, params: readonly unknown[], request: WireRequest): Rows<unknown> {
    const { parameterTypes, resultFormats, describes } = request
    const isPlanned = IS_PLANNED.test(text)
    // A prepared statement keeps its types, so it is valid for only one schema and search path.
    this.#hasSearchPath ||= SETS_SEARCH_PATH.test(text) || params.includes('search_path')
    const isStable = isPlanned && !this.#hasUncommittedSchema && !this.#hasSearchPath
    const key = `${text}\0${parameterTypes.join()}`
    const cached = isStable ? this.#prepared.get(key) : undefined
    const isKept = isStable && this.#prepared.size < PREPARED_MAX
    const statement = cached?.statement ?? (isKept ? `s${this.#statementCount++}` : '')
    const writer = this.#writer
    if (cached === undefined) writer.parse(statement, text, parameterTypes)
    if (describes === undefined) {
      writer.bind(statement, encodeParameters(params), resultFormats)
      writer.describePortal()
      writer.execute()
    } else writer.describeStatement(statement)
    writer.sync()
    const encoded: EncodedMessages = { rows: [], notices: [], notifications: [] }
    const response = this.#exchange(encoded)
    if (response.isParsed && isKept) this.#prepared.set(key, { statement, columns: undefined })
    if (!isPlanned && CHANGES_SCHEMA.test(text)) {
      // Many programs create their tables at the start. That cannot affect Holdfast's statements on its own tables.
      const keepsFramework = CREATES_TABLE.test(text)
      for (const each of this.#prepared.keys())
        if (!keepsFramework || !/\bhf\./.test(each)) this.#prepared.delete(each)
      this.#hasUncommittedSchema = this.#isInTransaction
    }
    const { error, tag, isParsed } = response
    if (error === undefined) return Object.assign(encoded, { tag, rowCount: parseRowCount(tag) })
    error.message = error.message.replace(`statement "${statement}"`, 'statement ""')
    throw Object.assign(error, { notices: encoded.notices, isParsed: isParsed || !!cached })
  }

  /** Installs and loads the bundled extensions that `text` creates, if they are missing. */
  provideExtensions(text: string): void {
    if (!this.#hasExtensionFiles) installExtensions(this.#database)
    this.#hasExtensionFiles = true
    if (librariesByText.size >= PREPARED_MAX) librariesByText.clear()
    const libraries = librariesByText.get(text) ?? librariesFor(text) ?? []
    librariesByText.set(text, libraries)
    const loaded = new Set([...(this.#libraries ?? []), ...this.#lateLibraries])
    for (const library of libraries.filter((each) => !loaded.has(each))) {
      this.#writer.query(`load '${library}'`)
      // This fails in an aborted transaction, and then the statement itself fails too.
      if (this.#exchange().error === undefined) this.#lateLibraries.push(library)
    }
  }

  script(text: string): void {
    this.#writer.query(text)
    const response = this.#exchange()
    // After a schema change, a prepared statement might return its old columns or fail.
    if (CHANGES_SCHEMA.test(text) && !this.#hasWrittenNothing()) this.#prepared.clear()
    if (response.error !== undefined) throw response.error
  }

  /** Returns true if a transaction is open and has not changed any row, including catalog rows. */
  #hasWrittenNothing(): boolean {
    if (!this.#isInTransaction) return false
    this.#writer.query('select pg_current_xact_id_if_assigned() is null')
    return this.#exchange().rows[0]?.[0] === 't'
  }

  /**
   * Cancels the running statement as `pg_cancel_backend` does, by setting the interrupt flags and
   * the latch.
   */
  cancel(): void {
    const { HEAPU8, _InterruptPending, _QueryCancelPending, _MyLatch } = getInternals(
      this.#database,
    )
    const memory = new DataView(HEAPU8.buffer)
    const latch = memory.getInt32(_MyLatch, true)
    for (const flag of [_InterruptPending, _QueryCancelPending, latch])
      memory.setInt32(flag, 1, true)
  }

  seed(randomBits: () => number): void {
    this.#randomBits = randomBits
    const { HEAPU8, _pg_global_prng_state: at } = getInternals(this.#database)
    const state = new Uint32Array(HEAPU8.buffer, at, 4)
    for (let word = 0; word < state.length; word += 1) state[word] = randomBits()
  }

  async takeSnapshot(statements: readonly string[] = []): Promise<PgliteSnapshot> {
    this.script('deallocate all')
    this.#resetPrepared(new Map())
    if (this.#snapshotter !== undefined) for (const text of statements) this.#prepare(text)
    const module = getInternals(this.#database)
    const layout = `${measureFunctionTable(module)} ${module.HEAPU8.length}`
    const common = {
      '~snapshot': true,
      lateLibraryCount: this.#lateLibraries.length,
      layout,
    } as const
    if (this.#snapshotter !== undefined) {
      const prepared = new Map(this.#prepared)
      return { ...common, image: this.#snapshotter.take(), files: undefined, prepared }
    }
    const files = await this.#database.dumpDataDir('none')
    return { ...common, image: undefined, files, prepared: new Map() }
  }

  async restore(snapshot: { readonly '~snapshot': true }): Promise<void> {
    // The simulator passes back only snapshots that this class created.
    const { image, files, prepared, lateLibraryCount } = snapshot as PgliteSnapshot
    if (image !== undefined && lateLibraryCount < this.#lateLibraries.length) {
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: 'a program created an extension while a standby or replica was behind',
        fix: "Create the extension in the program's `schema`.",
      })
    }
    this.#hasSearchPath = false
    this.#hasUncommittedSchema = false
    this.#received.length = 0
    this.#resetPrepared(prepared)
    if (image !== undefined) return this.#snapshotter?.restore(image)
    await this.#database.close()
    this.#database = await create(files)
    this.#attach()
  }

  get portability(): Portability | undefined {
    const snapshotter = this.#snapshotter
    if (snapshotter === undefined) return undefined
    const module = getInternals(this.#database)
    return {
      identify: ({ image, layout }) => {
        const extensions = this.#libraries && hashExtensions()
        return [pgliteVersion(), layout, image && hashMemory(image), extensions].join(' ')
      },
      export: ({ image, layout, prepared }, base): Exported | undefined => {
        const data =
          layout === base.layout && image && base.image && exportSnapshot(module, image, base.image)
        const statements = Array.from(
          prepared,
          ([text, { statement, columns = [] }]) =>
            [text, statement, columns.map(({ name, type }) => ({ name, type }))] as const,
        )
        return data ? { ...data, prepared: statements } : undefined
      },
      import: async (data, base) => {
        // The simulator passes back only what `export` returned.
        const { prepared: statements, ...portable } = data as Exported
        await this.restore(base)
        importSnapshot(module, portable)
        const prepared = new Map(
          statements.map(([text, statement, fields]) => [
            text,
            { statement, columns: fields.map(toColumn) },
          ]),
        )
        this.#resetPrepared(prepared)
        return { ...base, image: snapshotter.take(), prepared }
      },
    }
  }

  #attach(): void {
    const module = getInternals(this.#database)
    for (const device of ['urandom', 'random']) {
      module.FS.unlink(`/dev/${device}`)
      module.FS.createDevice('/dev', device, () => this.#randomBits() & 0xff)
    }
    this.#hasExtensionFiles ||= this.#libraries !== undefined
    if (this.#hasExtensionFiles) installExtensions(this.#database)
    // Part of a loaded library's state is outside the memory, so it must precede every snapshot.
    for (const library of [STEMMERS, ...(this.#libraries ?? [])]) this.script(`load '${library}'`)
    this.#snapshotter = this.#isExact ? new Snapshotter(module) : undefined
  }

  /**
   * Replaces the prepared statement cache. The statements must be numbered consecutively from 0.
   */
  #resetPrepared(prepared: ReadonlyMap<string, PreparedStatement>): void {
    this.#prepared.clear()
    for (const [text, each] of prepared) this.#prepared.set(text, each)
    this.#statementCount = prepared.size
    this.#statementsSinceVacuum = 0
  }

  /**
   * Parses, plans and runs a statement to warm the catalog caches. A statement that fails to parse
   * is skipped.
   */
  #prepare(text: string): void {
    const statement = `s${this.#statementCount}`
    const writer = this.#writer
    writer.parse(statement, text)
    writer.describeStatement(statement)
    writer.sync()
    const { isParsed, parameterCount, fields } = this.#exchange()
    if (!isParsed) return
    this.#statementCount += 1
    // With null parameters, the statement does almost nothing or fails, and any effect is rolled
    // back.
    this.script('begin')
    writer.bind(
      statement,
      Array.from({ length: parameterCount }, () => null),
    )
    writer.execute()
    writer.sync()
    this.#exchange()
    this.script('rollback')
    this.#prepared.set(text, { statement, columns: (fields ?? []).map(toColumn) })
  }

  #exchange(encoded?: EncodedMessages): BackendResponse {
    this.#responseChunks.length = 0
    // The method returns a promise, but it completes the exchange synchronously through
    // `execProtocolRawSync`. Passing a listener stops PGlite from also parsing each response
    // itself.
    void this.#database.execProtocolRawStream(this.#writer.take(), this.#streamOptions)
    const [only = new Uint8Array()] = this.#responseChunks
    const response = parseResponse(
      this.#responseChunks.length > 1 ? Buffer.concat(this.#responseChunks) : only,
      encoded,
    )
    this.#isInTransaction = response.isInTransaction
    this.#hasUncommittedSchema &&= response.isInTransaction
    this.#received.push(...response.received)
    return response
  }
}

async function create(files: Blob | undefined): Promise<PGlite> {
  // The runtime's declarations are CommonJS, so they name another declaration of the same class.
  const { PGlite }: typeof import('@electric-sql/pglite') = Object(await importPglite())
  const settings = Object.entries(SETTINGS).flatMap(([name, value]) => ['-c', `${name}=${value}`])
  const options = {
    startParams: [...PGlite.defaultStartParams, ...settings],
    initDbStartParams: [...INITDB_ARGS],
    ...(files === undefined ? {} : { loadDataDir: files }),
  }
  return withLateOptimization(async () => PGlite.create(options))
}

/** The members of the Emscripten module that PGlite's types omit. */
interface ModuleInternals extends PortableModule {
  readonly _pg_global_prng_state: number
  readonly _InterruptPending: number
  readonly _QueryCancelPending: number
  /** The address of the pointer to the backend's latch. */
  readonly _MyLatch: number
  readonly FS: PortableModule['FS'] & {
    createDevice(folder: string, name: string, read: () => number): void
  }
}

function getInternals(database: PGlite): ModuleInternals {
  // PGlite declares only the generic Emscripten module type, but these members exist in every
  // build.
  return database.Module as unknown as ModuleInternals
}
