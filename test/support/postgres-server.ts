/** A temporary PostgreSQL server for tests, stress runs and benchmarks. The caller must stop it. */
import { execFile, execFileSync, spawn } from 'node:child_process'
import { createHmac, hash, pbkdf2Sync, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { chown, mkdtemp, rename, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { postgresServers, requireServer } from '../../tools/test/servers.ts'
import { freePorts } from './free-ports.ts'

/** A running server. */
export interface PostgresServer {
  /** The URL of its maintenance database. */
  readonly url: string
  readonly pid: number
  /** Shuts the server down, and starts it again when `during` has finished. */
  restart(during: () => Promise<unknown>): Promise<void>
  stop(): Promise<void>
}

/** A temporary directory in which PostgreSQL's programs can run. */
export interface PostgresDirectory {
  /** The directory of the programs. */
  readonly bin: string
  /** The options for starting a program: the temporary directory, and the user who owns it. */
  readonly options: { readonly cwd: string; readonly uid?: number; readonly gid?: number }
  /** Runs `initdb`, which creates the data directory `name` with the superuser `postgres`. */
  initialize(name: string, authentication: 'password' | 'trust'): Promise<void>
  remove(): Promise<void>
}

const PASSWORD = 'test'
const START_TIMEOUT_MS = 60_000

const SETTINGS = [
  'listen_addresses=127.0.0.1',
  'unix_socket_directories=',
  'fsync=off',
  'max_connections=400',
  'max_prepared_transactions=2',
  // The stress run uses commit timestamps to find out which transaction committed first.
  'track_commit_timestamp=on',
]

/** Makes `database: 'postgres'` use the version under test, also in child processes. */
export function selectSimulatorPrograms(): void {
  const bin = dirname(requireServer(...postgresServers()))
  process.env['PATH'] = `${bin}${delimiter}${process.env['PATH']}`
}

/** By default, uses the version in `TEST_POSTGRES_VERSION`, or else the newest installed one. */
export async function createPostgresDirectory(
  program: string = requireServer(...postgresServers()),
  parent: string = tmpdir(),
): Promise<PostgresDirectory> {
  const bin = dirname(program)
  const cwd = await mkdtemp(join(parent, 'holdfast-postgres-'))
  // PostgreSQL refuses to run as root.
  const user =
    process.getuid?.() === 0 ? { uid: unprivilegedId('-u'), gid: unprivilegedId('-g') } : undefined
  await writeFile(join(cwd, 'password'), toScramSecret(PASSWORD))
  if (user !== undefined) {
    await Promise.all([cwd, join(cwd, 'password')].map((path) => chown(path, user.uid, user.gid)))
  }
  const options = { cwd, ...user }
  return {
    bin,
    options,
    async initialize(name, authentication) {
      const access = ['-U', 'postgres', '-A', authentication, '--pwfile=password']
      const args = ['-D', name, ...access, '--encoding=UTF8', '--locale=C', '--no-sync']
      await promisify(execFile)(join(bin, 'initdb'), args, options)
    },
    remove: () => rm(cwd, { recursive: true, force: true }),
  }
}

/** Starts a server with its files below `parent`. `settings` such as `fsync=on` override the defaults for tests. */
export async function startPostgres(
  settings: readonly string[] = [],
  parent?: string,
): Promise<PostgresServer> {
  const directory = await createPostgresDirectory(undefined, parent)
  await unpackCluster(directory)
  const port = await freePorts(1)
  const flags = [...SETTINGS, `port=${port}`, ...settings].flatMap((setting) => ['-c', setting])
  let server = await launch(directory, flags)
  return {
    url: `postgres://postgres:${PASSWORD}@127.0.0.1:${port}/postgres`,
    get pid() {
      return server.pid
    },
    async restart(during) {
      await server.stop()
      await during()
      server = await launch(directory, flags)
    },
    async stop() {
      await server.stop()
      await directory.remove()
    },
  }
}

/** Creates the data directory `data` from an archive of the output of `initdb`, which is several times faster. */
async function unpackCluster(directory: PostgresDirectory): Promise<void> {
  const { bin, options } = directory
  const tar = (...args: string[]) => promisify(execFile)('tar', args, { cwd: options.cwd })
  const { mtimeMs } = await stat(join(bin, 'postgres'))
  const key = hash('sha1', [bin, mtimeMs, process.getuid?.(), process.env['TZ']].join())
  const archive = join(tmpdir(), `holdfast-initdb-${key}.tar`)
  if (!existsSync(archive)) {
    await directory.initialize('data', 'password')
    const partial = `${archive}.${randomBytes(4).toString('hex')}`
    await tar('-cf', partial, '--exclude=data/pg_wal/0*', 'data')
    return rename(partial, archive)
  }
  await tar('-xpf', archive)
  // Holdfast tells servers apart by their system identifiers. This file begins with one, whose last byte has the sign.
  // `pg_resetwal` then repairs the file's checksum, and writes a WAL segment with the new identifier.
  await writeFile(join(options.cwd, 'data/global/pg_control'), randomBytes(7), { flag: 'r+' })
  await promisify(execFile)(join(bin, 'pg_resetwal'), ['--force', 'data'], options)
}

async function launch(
  directory: PostgresDirectory,
  flags: readonly string[],
): Promise<Pick<PostgresServer, 'pid' | 'stop'>> {
  // Not through pg_ctl, whose server would survive Ctrl-C.
  const server = spawn(join(directory.bin, 'postgres'), ['-D', 'data', ...flags], {
    ...directory.options,
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  const exited = new Promise((resolve) => server.once('close', resolve))
  const shutDown = (): void => void server.kill('SIGINT')
  process.once('exit', shutDown)
  const stop = async (): Promise<void> => {
    process.off('exit', shutDown)
    shutDown()
    await exited
  }

  let log = ''
  const timer = setTimeout(shutDown, START_TIMEOUT_MS)
  const isReady = await new Promise<boolean>((resolve) => {
    server.stderr.on('data', function read(chunk: Buffer) {
      log += chunk.toString()
      if (!log.includes('ready to accept connections')) return
      // The stream keeps flowing, so the rest of the log is discarded.
      server.stderr.off('data', read)
      resolve(true)
    })
    server.once('close', () => resolve(false))
  })
  clearTimeout(timer)
  if (!isReady || server.pid === undefined) {
    await stop()
    await directory.remove()
    throw new Error(`PostgreSQL did not start:\n${log}`)
  }
  return { pid: server.pid, stop }
}

/**
 * Hashes a password as PostgreSQL stores it (RFC 5803), but with one iteration. The default of 4,096 costs the server
 * more CPU time than the rest of a connection's start, and PostgreSQL 14 has no setting for it.
 */
function toScramSecret(password: string): string {
  const salt = Buffer.alloc(16, 'salt')
  const salted = pbkdf2Sync(password, salt, 1, 32, 'sha256')
  const deriveKey = (name: string): Buffer => createHmac('sha256', salted).update(name).digest()
  const storedKey = hash('sha256', deriveKey('Client Key'), 'base64')
  const serverKey = deriveKey('Server Key').toString('base64')
  return `SCRAM-SHA-256$1:${salt.toString('base64')}$${storedKey}:${serverKey}`
}

function unprivilegedId(flag: '-u' | '-g'): number {
  return Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }))
}
