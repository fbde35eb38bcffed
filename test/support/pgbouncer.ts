/** A temporary PgBouncer with its default settings, in front of a test server. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { requireServer } from '../../tools/test/servers.ts'
import { freePorts } from './free-ports.ts'

/** A running pooler. */
export interface PgBouncer extends AsyncDisposable {
  readonly pid: number
  /** Returns the URL that reaches the same database through the pooler. */
  through(url: string): string
}

const START_TIMEOUT_MS = 60_000

/**
 * Starts a pooler for all databases of a server. It accepts the user of each of `urls`. `settings`
 * are lines of its configuration file. `TEST_PGBOUNCER` can name another program to run.
 */
export async function startPgBouncer(
  urls: readonly [string, ...string[]],
  mode: 'session' | 'transaction' | 'statement',
  settings: readonly string[] = [],
  program: string = process.env['TEST_PGBOUNCER'] ?? requireServer('pgbouncer'),
): Promise<PgBouncer> {
  const cwd = await mkdtemp(join(tmpdir(), 'holdfast-pgbouncer-'))
  const port = await freePorts(1)
  const users = urls.map((url) => new URL(url)).map((u) => `"${u.username}" "${u.password}"\n`)
  const lines = [
    '[databases]',
    `* = host=127.0.0.1 port=${new URL(urls[0]).port}`,
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'auth_file = users.txt',
    `pool_mode = ${mode}`,
    ...settings,
  ]
  await writeFile(join(cwd, 'users.txt'), users.join(''))
  await writeFile(join(cwd, 'pgbouncer.ini'), `${lines.join('\n')}\n`)
  await chmod(cwd, 0o755)
  await Promise.all(['users.txt', 'pgbouncer.ini'].map((file) => chmod(join(cwd, file), 0o644)))
  // PgBouncer refuses to run as root.
  const user = process.getuid?.() === 0 ? { uid: Number(execFileSync('id', ['-u', 'nobody'])) } : {}
  const server = spawn(program, ['pgbouncer.ini'], {
    cwd,
    ...user,
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  const exited = new Promise((resolve) => server.once('close', resolve))
  const kill = (): void => void server.kill('SIGKILL')
  process.once('exit', kill)
  const timer = setTimeout(kill, START_TIMEOUT_MS)
  let log = ''
  await new Promise<void>((resolve, reject) => {
    server.stderr.on('data', function read(chunk: Buffer) {
      log += chunk.toString()
      if (!log.includes('process up')) return
      server.stderr.off('data', read)
      resolve()
    })
    server.once('close', () => reject(new Error(`PgBouncer did not start:\n${log}`)))
  }).finally(() => clearTimeout(timer))
  assert.ok(server.pid !== undefined)
  return {
    pid: server.pid,
    through: (url) => Object.assign(new URL(url), { port: String(port) }).href,
    async [Symbol.asyncDispose]() {
      process.off('exit', kill)
      kill()
      await exited
      await rm(cwd, { recursive: true, force: true })
    },
  }
}
