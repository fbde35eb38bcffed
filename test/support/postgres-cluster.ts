/** A PostgreSQL primary with one synchronous standby. Tests can stop, crash and promote either server. */
import { execFile } from 'node:child_process'
import { appendFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Client } from 'pg'
import { freePorts } from './free-ports.ts'
import { createPostgresDirectory } from './postgres-server.ts'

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
  // If the server crashes, the query rejects, and `pg` also emits the error.
  client.on('error', () => {})
  await client.connect()
  try {
    return (await client.query<Row>(text)).rows
  } finally {
    await client.end()
  }
}

/** Starts the cluster in a temporary directory. */
export async function startCluster(): Promise<PostgresCluster> {
  const directory = await createPostgresDirectory()
  const { bin, options } = directory
  const run = async (program: string, ...args: string[]): Promise<void> => {
    await promisify(execFile)(program, args, options)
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
    appendFile(join(options.cwd, name, 'postgresql.conf'), `${lines.join('\n')}\n`)

  await directory.initialize('primary', 'trust')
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
      await directory.remove()
    },
  }
}
