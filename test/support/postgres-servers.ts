/** PostgreSQL servers in one temporary directory, whose files a test can copy. */
import { execFile } from 'node:child_process'
import { appendFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { eventually } from './eventually.ts'
import { freePorts } from './free-ports.ts'
import { queryOnce } from './postgres-cluster.ts'
import { createPostgresDirectory, type PostgresDirectory } from './postgres-server.ts'

const run = promisify(execFile)

/** A server is named after its data directory. */
export interface Servers extends PostgresDirectory, AsyncDisposable {
  /** Runs a command in the directory, with PostgreSQL's programs in the path. */
  shell(command: string): Promise<unknown>
  configure(name: string, lines: string): Promise<void>
  stop(name: string): Promise<unknown>
  /** Starts a server on a new port, and returns its URL. */
  start(name: string, options?: { readonly isStandby: boolean }): Promise<string>
}

/** Creates the directory. `program` selects the version of PostgreSQL. */
export async function createServers(program?: string): Promise<Servers> {
  const directory = await createPostgresDirectory(program)
  const { bin, options } = directory
  const control = (name: string, ...args: string[]) =>
    run(join(bin, 'pg_ctl'), ['-D', name, '-w', '-t', '120', ...args], options)
  const started: string[] = []
  return {
    ...directory,
    shell: (command: string) =>
      run('sh', ['-c', command], { ...options, env: { PATH: `${bin}:/usr/bin:/bin` } }),
    configure: (name: string, lines: string) =>
      appendFile(join(options.cwd, name, 'postgresql.conf'), `${lines}\n`),
    stop: (name: string) => control(name, '-m', 'fast', 'stop'),
    async start(name, { isStandby } = { isStandby: false }) {
      const port = await freePorts(1)
      const flags = `-p ${port} -c fsync=off -c unix_socket_directories= -h 127.0.0.1`
      started.push(name)
      await control(name, '-l', `${name}.log`, '-o', flags, 'start')
      const url = `postgres://postgres@127.0.0.1:${port}/postgres`
      if (isStandby) return url
      const isPrimary = 'select where not pg_is_in_recovery()'
      await eventually(async () => (await queryOnce(url, isPrimary)).length > 0, 'recovery ends')
      return url
    },
    async [Symbol.asyncDispose]() {
      await Promise.allSettled(started.map((name) => control(name, '-m', 'immediate', 'stop')))
      await directory.remove()
    },
  }
}
