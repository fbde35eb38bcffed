/** Runs the `pg_dump` of the PostgreSQL version under test. */
import { execFile } from 'node:child_process'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { postgresServers, requireServer } from '../../tools/test/servers.ts'

/** Returns a dump as plain SQL, which needs no `psql`. */
export async function dumpDatabase(url: string, ...flags: readonly string[]): Promise<string> {
  const program = join(dirname(requireServer(...postgresServers())), 'pg_dump')
  const { stdout } = await promisify(execFile)(program, ['--column-inserts', ...flags, url], {
    env: { ...process.env, PGTZ: 'UTC' },
  })
  return stdout
    .replaceAll(/^\\(?:un)?restrict .*\n|^--\n-- .*\n--\n/gm, '')
    .replaceAll(/\n{3,}/g, '\n\n')
}
