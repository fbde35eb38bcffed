/**
 * Implements `holdfast db run`, which gives an application an embedded database in place of a PostgreSQL server.
 *
 * The application's pool and its worker are both clients of the SQL port. They take turns with the only session, one
 * transaction at a time, as they would behind a pooler that has one connection.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { connectPglite, HoldfastError, print, WORKER } from 'holdfast/internal'
import { withLateOptimization } from '../../pglite/index.ts'
import { onSignal } from '../signals.ts'
import { ensureStateFolder } from '../state-dir.ts'
import { collectDatabases, openDatabaseAccess, readDatabaseUrl } from './access.ts'
import { findDirectory } from './db.ts'

/** Runs a file with Node.js until it exits, and sets the same exit code. An existing DATABASE_URL is kept. */
export async function run(file: string, args: readonly string[]): Promise<void> {
  if (!existsSync(file))
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} does not exist`,
      fix: 'Name the file that starts your application.',
    })
  const directory = findDirectory()
  await using cleanup = new AsyncDisposableStack()
  const url = process.env['DATABASE_URL'] ? undefined : await serveDatabase(directory, cleanup)
  const child = spawn(process.execPath, [...process.execArgv, resolve(file), ...args], {
    // The port looks like a pooler, on which Holdfast listens only if it is told to.
    env: { ...process.env, ...(url && { DATABASE_URL: url, DATABASE_LISTEN_URL: url }) },
    stdio: 'inherit',
  })
  // The application needs the database while it shuts down. After a second signal, it must not outlive this process.
  onSignal(['SIGINT', 'SIGTERM'], (signal) => {
    // A terminal sends Ctrl-C to the application too, and a repeated signal could end its shutdown.
    if (signal === 'SIGTERM' || !process.stdin.isTTY) child.kill(signal)
  })
  process.once('exit', () => child.kill('SIGKILL'))
  await once(child, 'exit')
  process.exitCode = child.exitCode ?? 1
}

/** Returns the URL. */
async function serveDatabase(
  directory: string,
  cleanup: AsyncDisposableStack,
): Promise<string | undefined> {
  const databases = collectDatabases(directory)
  const folder = join(ensureStateFolder(directory, 'db'), WORKER)
  if (!existsSync(folder))
    print('Creating an embedded database. This takes a few seconds the first time.', process.stderr)
  const pool = await withLateOptimization(async () => connectPglite({ directory: folder }))
  cleanup.defer(() => pool.close())
  cleanup.defer(await openDatabaseAccess(directory, databases))
  return readDatabaseUrl(directory, WORKER)
}
