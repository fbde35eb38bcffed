/** A PostgreSQL primary with two asynchronous replicas, which tests can delay, pause and promote. */
import { execFile } from 'node:child_process'
import { appendFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { eventually } from '../eventually.ts'
import { freePorts } from '../free-ports.ts'
import { queryOnce } from '../postgres-cluster.ts'
import { createPostgresDirectory } from '../postgres-server.ts'

/** One server. */
export interface Server {
  readonly url: string
  /** Its value for `primary_conninfo`. */
  readonly conninfo: string
  crash(): Promise<void>
  promote(): Promise<void>
  restart(): Promise<void>
}

/** All three servers, running. */
export interface ReplicatedCluster extends AsyncDisposable {
  readonly primary: Server
  readonly replicas: readonly [Server, Server]
}

/** Returns when a query has a row. */
export async function untilRow({ url }: Server, text: string): Promise<void> {
  await eventually(async () => (await queryOnce(url, text)).length > 0, text)
}

/** Changes a setting, and returns when new sessions see it. */
export async function configure(server: Server, name: string, value: string): Promise<void> {
  await queryOnce(server.url, `alter system set ${name} = '${value}'`)
  await queryOnce(server.url, 'select pg_reload_conf()')
  await untilRow(server, `select where current_setting('${name}') = '${value}'`)
}

/** Stops replaying, but keeps receiving. */
export async function pause(replica: Server): Promise<void> {
  await queryOnce(replica.url, 'select pg_wal_replay_pause()')
  await untilRow(replica, `select where pg_get_wal_replay_pause_state() = 'paused'`)
}

/** Stops receiving. */
export async function disconnect(replica: Server): Promise<void> {
  await configure(replica, 'primary_conninfo', '')
  await untilRow(replica, 'select where not exists (select from pg_stat_wal_receiver)')
}

/** Reconnects a disconnected replica, and returns when it has replayed everything before a commit record. */
export async function replayUntilCommit(
  replica: Server,
  primary: Server,
  xid: string,
): Promise<void> {
  const settings = {
    primary_conninfo: primary.conninfo,
    recovery_target_xid: xid,
    recovery_target_inclusive: 'off',
    recovery_target_action: 'pause',
  }
  for (const [name, value] of Object.entries(settings))
    await queryOnce(replica.url, `alter system set ${name} = '${value}'`)
  await replica.restart()
  await untilRow(replica, `select where pg_get_wal_replay_pause_state() = 'paused'`)
}

/** Returns when the replica has replayed all commits so far. */
export async function catchUp(replica: Server, { url }: Server): Promise<void> {
  const [row] = await queryOnce<{ lsn: string }>(url, 'select pg_current_wal_flush_lsn() as lsn')
  await untilRow(replica, `select where pg_last_wal_replay_lsn() >= '${row?.lsn}'`)
}

/** Starts the cluster in a temporary directory. */
export async function startReplicatedCluster(): Promise<ReplicatedCluster> {
  const directory = await createPostgresDirectory()
  const { bin, options } = directory
  const run = async (program: string, ...args: string[]): Promise<void> => {
    await promisify(execFile)(program, args, options)
  }
  const append = (name: string, ...lines: string[]) =>
    appendFile(join(options.cwd, name, 'postgresql.conf'), `${lines.join('\n')}\n`)
  const firstPort = await freePorts(3)
  const create = (name: string, port: number): Server & { start(): Promise<void> } => {
    const control = (...args: string[]) => run(join(bin, 'pg_ctl'), '-D', name, '-w', ...args)
    return {
      url: `postgres://postgres@127.0.0.1:${port}/postgres`,
      conninfo: `host=127.0.0.1 port=${port} user=postgres`,
      start: () => control('-l', `${name}.log`, '-o', `-p ${port}`, 'start'),
      crash: () => control('-m', 'immediate', 'stop'),
      promote: () => control('promote'),
      restart: () => control('-l', `${name}.log`, '-m', 'fast', 'restart'),
    }
  }
  const primary = create('primary', firstPort)
  const replicas = [create('one', firstPort + 1), create('two', firstPort + 2)] as const
  await directory.initialize('primary', 'trust')
  await append('primary', 'fsync = off', "unix_socket_directories = ''", "wal_keep_size = '256MB'")
  const copies = ['one', 'two'].map(async (name) => {
    await run('cp', '-Rp', 'primary', name)
    await run('touch', `${name}/standby.signal`)
    await append(
      name,
      `primary_conninfo = '${primary.conninfo}'`,
      'wal_retrieve_retry_interval = 100',
    )
  })
  await Promise.all(copies)
  await primary.start()
  await Promise.all(replicas.map((replica) => replica.start()))
  return {
    primary,
    replicas,
    async [Symbol.asyncDispose]() {
      // A test may have stopped some of them already.
      await Promise.allSettled([primary, ...replicas].map((server) => server.crash()))
      await directory.remove()
    },
  }
}
