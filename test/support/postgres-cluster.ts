/** A PostgreSQL primary with one synchronous standby. Tests can stop, crash and promote either server. */
import { execFile } from 'node:child_process'
import { appendFile, chown, mkdtemp, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Client } from 'pg'
import { freshPostgresUrl } from './databases.ts'
import { freePorts } from './free-ports.ts'

/** One server of the cluster. */
export interface ClusterMember {
  readonly url: string
  start(): Promise<void>
  /** Stops the server as a crash would. */
  crash(): Promise<void>
  promote(): Promise<void>
}

/** Both servers, running. */
export interface PostgresCluster extends AsyncDisposable {
  readonly primary: ClusterMember
  readonly standby: ClusterMember
}

/** Runs one statement on a connection of its own. */
export async function queryOnce<Row extends object>(url: string, text: string): Promise<Row[]> {
  const client = new Client({ connectionString: url })
  await client.connect()
  try {
    return (await client.query<Row>(text)).rows
  } finally {
    await client.end()
  }
}

/** Starts the cluster with the same programs and the same system user as the test process's own server. */
export async function startCluster(): Promise<PostgresCluster> {
  const [{ bin, data } = { bin: '', data: '' }] = await queryOnce<{ bin: string; data: string }>(
    await freshPostgresUrl(),
    `select setting as bin, current_setting('data_directory') as data from pg_config where name = 'BINDIR'`,
  )
  const { uid, gid } = await stat(data)
  const root = await mkdtemp(join(tmpdir(), 'holdfast-cluster-'))
  await chown(root, uid, gid)
  const run = async (program: string, ...args: string[]): Promise<void> => {
    await promisify(execFile)(program, args, { uid, gid, cwd: root })
  }
  const port = await freePorts(2)
  const member = (name: string, listenPort: number): ClusterMember => {
    const control = (...args: string[]) => run(join(bin, 'pg_ctl'), '-D', name, '-w', ...args)
    return {
      url: `postgres://postgres@127.0.0.1:${listenPort}/postgres`,
      start: () => control('-l', `${name}.log`, '-o', `-p ${listenPort}`, 'start'),
      crash: () => control('-m', 'immediate', 'stop'),
      promote: () => control('promote'),
    }
  }
  const [primary, standby] = [member('primary', port), member('standby', port + 1)]
  const configure = (name: string, ...lines: string[]) =>
    appendFile(join(root, name, 'postgresql.conf'), `${lines.join('\n')}\n`)

  await run(join(bin, 'initdb'), '-D', 'primary', '-U', 'postgres', '-A', 'trust', '--no-sync')
  await configure(
    'primary',
    'fsync = off',
    "unix_socket_directories = ''",
    "wal_keep_size = '256MB'",
  )
  await run('cp', '-Rp', 'primary', 'standby')
  await run('touch', 'standby/standby.signal')
  await configure('primary', "synchronous_standby_names = 'ANY 1 (*)'")
  await configure(
    'standby',
    `primary_conninfo = 'host=127.0.0.1 port=${port} user=postgres'`,
    "wal_retrieve_retry_interval = '100ms'",
  )
  await primary.start()
  await standby.start()
  return {
    primary,
    standby,
    async [Symbol.asyncDispose]() {
      // A test may have stopped either of them already.
      await Promise.allSettled([primary.crash(), standby.crash()])
      await rm(root, { recursive: true, force: true })
    },
  }
}
