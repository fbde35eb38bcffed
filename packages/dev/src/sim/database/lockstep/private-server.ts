/**
 * A temporary PostgreSQL server that only this process uses (ADR 0087).
 *
 * Invariants:
 *   server-socket-is-private: It listens only on a socket in its own folder, which only its user can read.
 *   restore-repeats-identifiers: `restore` starts it again from the snapshot's files, so transaction IDs, OIDs and the
 *     positions of rows repeat.
 *   no-visible-background-work: It does nothing in the background that a statement could notice.
 */
import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { assert, type Rows } from 'holdfast/internal'
import { currentExecutionContext, runOutsideSimulation } from '../../kernel/current-process.ts'
import { WOULD_BLOCK } from '../execute.ts'
import { readCached, writeCached } from '../../node/disk-cache.ts'
import type { DatabaseSnapshot, Portability, Postgres, Query, ResultShape } from '../postgres.ts'
import { Backend } from './backend.ts'
import { callThread } from './bridge.ts'
import {
  applyChanges,
  type Changes,
  DataDirectory,
  type Files,
  listChanges,
} from './data-directory.ts'
import { findPrograms, type Programs } from './programs.ts'
import {
  CLOCK_FILE,
  formatMoment,
  type Moment,
  VIRTUAL_FUNCTIONS_SQL,
} from './virtual-functions.ts'

// Captured before the simulation replaces them.
const { chmodSync, closeSync, mkdtempSync, openSync, writeSync } = fs

const SETTINGS = {
  listen_addresses: '',
  max_connections: '120',
  max_prepared_transactions: '4',
  max_locks_per_transaction: '32',
  shared_buffers: '16MB',
  dynamic_shared_memory_type: 'mmap',
  fsync: 'off',
  full_page_writes: 'off',
  wal_level: 'minimal',
  max_wal_senders: '0',
  // See `no-visible-background-work`.
  autovacuum: 'off',
  bgwriter_lru_maxpages: '0',
  checkpoint_timeout: '1d',
  max_worker_processes: '0',
  max_logical_replication_workers: '0',
  max_parallel_workers_per_gather: '0',
  max_parallel_maintenance_workers: '0',
  synchronize_seqscans: 'off',
  track_activities: 'off',
  track_counts: 'off',
  jit: 'off',
  plan_cache_mode: 'force_generic_plan',
  timezone: 'UTC',
  log_destination: 'stderr',
  log_line_prefix: '%p ',
  log_checkpoints: 'off',
  log_min_error_statement: 'panic',
}

const INITDB_ARGS = ['--username=postgres', '--auth=trust', '--no-sync', '--wal-segsize=1']

interface Snapshot extends DatabaseSnapshot {
  readonly files: Files
}

/** The files of each `initdb` differ, and other snapshots are saved as changes to them. */
interface EmptySnapshot extends Snapshot {
  readonly identity: string
}

/** What all servers of this process share. */
interface Site {
  readonly programs: Programs
  readonly folder: string
  /** An empty database with the virtual functions. */
  empty?: EmptySnapshot
}

let site: Site | undefined
let serverCount = 0

/** Creates a server, in which a snapshot must be restored first. @throws HF_CONFIG_INVALID (effect none) if PostgreSQL is not installed. */
export async function openPrivateServer(): Promise<
  PrivateServer & { readonly empty: DatabaseSnapshot }
> {
  site ??= runOutsideSimulation(createSite)
  const server = new PrivateServer(site)
  site.empty ??= await server.loadOrInitialize()
  return Object.assign(server, { empty: site.empty })
}

function createSite(): Site {
  const programs = findPrograms()
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-postgres-'))
  chmodSync(folder, 0o711)
  callThread({ kind: 'guard', folder })
  return { programs, folder }
}

/** A server, and one session of it for migrations and checks. It starts when it is first used. */
export class PrivateServer implements Postgres {
  readonly lateLibraries: readonly string[] = []
  readonly #number = (serverCount += 1)
  readonly #programs: Programs
  readonly #directory: DataDirectory
  /** Set while the server is running. */
  #running: { readonly clockFile: number; observer?: Backend } | undefined
  #writtenMoment = ''
  #transactionUs = 0
  #randomBits: () => number = () => 0

  constructor({ programs, folder }: Site) {
    this.#programs = programs
    this.#directory = new DataDirectory(join(folder, String(this.#number)), programs.owner)
  }

  /** The simulator passes back only what this class has created, which justifies the casts. */
  readonly portability: Portability = {
    identify: (base) => (base as EmptySnapshot).identity,
    export: (snapshot, base) => listChanges((snapshot as Snapshot).files, (base as Snapshot).files),
    import: async (changes, base) => {
      const snapshot = {
        ...(base as Snapshot),
        files: applyChanges(changes as Changes, (base as Snapshot).files),
      }
      await this.restore(snapshot)
      return snapshot
    },
  }

  /** Returns the snapshot of an empty database. */
  async loadOrInitialize(): Promise<EmptySnapshot> {
    const key = `initdb ${this.#programs.folder} ${this.#programs.version} ${VIRTUAL_FUNCTIONS_SQL}`
    const saved = readCached<EmptySnapshot>(key)
    if (saved !== undefined) return saved
    const empty = { ...(await this.#initialize()), identity: runOutsideSimulation(randomUUID) }
    writeCached(key, () => empty)
    return empty
  }

  async #initialize(): Promise<Snapshot> {
    const { folder, owner } = this.#programs
    // With checksums, hint bits would be written to the WAL.
    const checksums = this.#majorVersion >= 18 ? ['--no-data-checksums'] : []
    const locale = ['--encoding=UTF8', '--no-locale']
    const argv = [join(folder, 'initdb'), ...INITDB_ARGS, ...checksums, ...locale]
    callThread({ kind: 'run', argv: [...argv, this.#directory.path], owner })
    this.script(VIRTUAL_FUNCTIONS_SQL)
    return this.takeSnapshot()
  }

  get isInTransaction(): boolean {
    return (this.#running?.observer?.status ?? 'idle') !== 'idle'
  }

  /** Opens another session. */
  connect(): Backend {
    const observer = this.#observer
    const findWaitEvent = (pid: number): string | undefined => {
      const text = 'select wait_event from pg_stat_get_activity($1)'
      const step = observer.start({ text, params: [pid] })
      const event = 'result' in step ? step.result.rows[0]?.['wait_event'] : undefined
      return typeof event === 'string' ? event : undefined
    }
    return this.#createBackend(findWaitEvent)
  }

  /** Sets what the next backend to run sees. */
  setMoment(moment: Moment): void {
    const text = formatMoment(moment)
    if (text !== this.#writtenMoment) writeSync(this.#start().clockFile, text, 0)
    this.#writtenMoment = text
  }

  query(text: string, params: readonly unknown[], shape?: ResultShape): Rows<never> {
    // As with any driver, the row type is the caller's unchecked claim.
    return this.#observe({ text, params, shape }) as Rows<never>
  }

  script(text: string): void {
    this.#observe({ text, params: undefined })
  }

  seed(bits: () => number): void {
    this.#randomBits = bits
  }

  takeNotifications(): readonly never[] {
    return []
  }

  provideExtensions(): void {}

  cancel(): void {}

  /** Other sessions may be open. Their transactions are then aborted in the snapshot, as after a crash. */
  async takeSnapshot(): Promise<Snapshot> {
    const hasSessions = this.query(OTHER_SESSIONS, []).rowCount > 0
    if (hasSessions) this.script('checkpoint')
    else this.#stop({ isClean: true })
    return { '~snapshot': true, files: this.#directory.read() }
  }

  async restore(snapshot: DatabaseSnapshot): Promise<void> {
    this.#stop({ isClean: false })
    // The simulator passes back only snapshots that this class created.
    this.#directory.write((snapshot as Snapshot).files)
  }

  get #majorVersion(): number {
    return Number.parseInt(this.#programs.version, 10)
  }

  get #observer(): Backend {
    const running = this.#start()
    if (running.observer !== undefined) return running.observer
    const observer = this.#createBackend(() => undefined)
    // A default of the database must not change what the simulator's own statements do.
    const text = `set default_transaction_isolation = 'read committed'; set default_transaction_read_only = off; set seed = 0`
    observer.start({ text, params: undefined })
    return (running.observer = observer)
  }

  #createBackend(findWaitEvent: (pid: number) => string | undefined): Backend {
    const path = join(this.#directory.path, '.s.PGSQL.5432')
    return new Backend({ server: this.#number, path, findWaitEvent })
  }

  /** @throws `WOULD_BLOCK` if another session has a lock that the statement needs. */
  #observe(query: Query): Rows<Record<string, unknown>> {
    const observer = this.#observer
    const statementUs = (currentExecutionContext()?.world.clock.wallMs() ?? 0) * 1_000
    if (!this.isInTransaction) this.#transactionUs = statementUs
    const times = { transactionUs: this.#transactionUs, statementUs, clockUs: statementUs }
    const moment = { ...times, entropy: this.#randomBits() }
    this.setMoment(moment)
    let step = observer.start(query)
    while ('waitsFor' in step && step.waitsFor === 'time') {
      moment.clockUs += Math.ceil(step.us) + 1
      this.setMoment(moment)
      step = observer.interrupt()
    }
    if ('result' in step) return step.result
    if ('error' in step) throw step.error
    assert(!('waitsFor' in observer.interrupt()), 'an interrupted statement ends')
    throw WOULD_BLOCK
  }

  #start(): { readonly clockFile: number; observer?: Backend } {
    if (this.#running !== undefined) return this.#running
    const { path } = this.#directory
    const { folder, owner } = this.#programs
    const io = this.#majorVersion >= 18 ? { io_method: 'sync' } : {}
    const settings = { ...SETTINGS, ...io, unix_socket_directories: path }
    const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
    const argv = [join(folder, 'postgres'), '-D', path, ...flags]
    callThread({ kind: 'start', server: this.#number, argv, owner })
    this.#directory.create(join(path, CLOCK_FILE), new Uint8Array())
    this.#writtenMoment = ''
    return (this.#running = { clockFile: openSync(join(path, CLOCK_FILE), 'r+') })
  }

  #stop({ isClean }: { readonly isClean: boolean }): void {
    if (this.#running === undefined) return
    closeSync(this.#running.clockFile)
    this.#running = undefined
    callThread({ kind: 'stop', server: this.#number, isClean })
  }
}

const OTHER_SESSIONS = `select from pg_stat_get_activity(null)
  where backend_type = 'client backend' and pid <> pg_backend_pid()`
