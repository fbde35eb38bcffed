/**
 * Implements `holdfast db`. It reads only the state directory and loads no system, so it also works
 * for a mounted application. It never connects to a PostgreSQL server.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { FileLock, HoldfastError, isHoldfastError, print } from 'holdfast/internal'
import pg from 'pg'
import { loadEnvFile } from '../dev/env-file.ts'
import { readDatabaseUrl, readPublicUrl } from './access.ts'

const START_FIX = 'Start `holdfast dev` in this folder, with the same HOLDFAST_DIR.'

/** Prints the URL of a database. */
export function printUrl(name: string | undefined): void {
  print(findUrl(findDirectory(), name))
}

/** Runs a script, or an SQL file in one transaction. */
export async function seed(
  file: string,
  { database }: { readonly database?: string },
): Promise<void> {
  const directory = findDirectory()
  if (!existsSync(file)) throw usageError(`${file} does not exist`, 'Name a script or a .sql file.')
  if (file.endsWith('.sql')) return runSql(file, findUrl(directory, database))
  if (database !== undefined)
    throw usageError('--database applies only to a .sql file', 'Remove it.')
  const url = readPublicUrl(directory)
  if (url === undefined)
    throw usageError(
      'the address of the system is unknown',
      `${START_FIX} An application needs --app-url.`,
    )
  const { status } = spawnSync(process.execPath, [...process.execArgv, resolve(file)], {
    env: { ...process.env, HOLDFAST_DEV_URL: url },
    stdio: 'inherit',
  })
  process.exitCode = status ?? 1
}

async function runSql(file: string, connectionString: string): Promise<void> {
  const client = new pg.Client({ connectionString, ssl: false })
  // The running query reports the error.
  client.on('error', () => undefined)
  await client.connect().catch((cause: unknown) => {
    throw new HoldfastError('HF_DB_UNREACHABLE', {
      detail: 'the database is not being served',
      fix: START_FIX,
      cause,
    })
  })
  try {
    // Without the COMMIT, a transaction that the file leaves open would be lost silently.
    await client.query(`${readFileSync(file, 'utf8')}\n;commit`)
    print(`Ran ${file}.`)
  } catch (error) {
    throw usageError(`${file} failed with ${String(error)}`, 'Correct the file, and run it again.')
  } finally {
    await client.end()
  }
}

/** Deletes all databases together, because the events and keys in one refer to the others. */
export async function reset({ yes = false }: { readonly yes?: boolean }): Promise<void> {
  const directory = findDirectory()
  const names = listDatabases(directory)
  const server = Object.keys(process.env).find(
    (name) => name.startsWith('DATABASE_URL') && process.env[name],
  )
  if (server !== undefined)
    throw usageError(
      `${server} is set, and only embedded databases can be reset`,
      'Drop the databases on that server yourself, or unset the variable.',
    )
  if (names.length === 0) return print(`There are no embedded databases in ${directory}.`)
  const what = `the data of ${names.join(', ')} and the state of the stubs`
  if (!yes) return print(`This would delete ${what}. Repeat it with --yes.`)
  const folders = names.map((name) => join(directory, 'db', name))
  await using locks = new AsyncDisposableStack()
  for (const folder of folders) {
    const held = lock(folder)
    locks.defer(() => held.release())
  }
  // Deleting takes a while, and an interruption must not leave half a database in use.
  for (const folder of folders) remove(join(folder, 'deleted'))
  for (const folder of folders) renameSync(join(folder, 'data'), join(folder, 'deleted'))
  remove(join(directory, 'stubs'))
  for (const folder of folders) remove(join(folder, 'deleted'))
  print(`Deleted ${what}. \`holdfast dev\` creates them again.`)
}

function remove(path: string): void {
  rmSync(path, { recursive: true, force: true })
}

function lock(folder: string): FileLock {
  try {
    return FileLock.acquire(join(folder, 'lock'))
  } catch (error) {
    if (!isHoldfastError(error, 'HF_DB_IN_USE')) throw error
    throw new HoldfastError('HF_DB_IN_USE', {
      detail: error.detail,
      fix: 'Stop `holdfast dev` first. Nothing was deleted.',
    })
  }
}

/** Loads `.env`, and returns the state directory. */
export function findDirectory(): string {
  loadEnvFile('.')
  return process.env['HOLDFAST_DIR'] || '.holdfast'
}

function listDatabases(directory: string): readonly string[] {
  const folder = join(directory, 'db')
  const names = existsSync(folder) ? readdirSync(folder) : []
  return names.filter((name) => existsSync(join(folder, name, 'data')))
}

function findUrl(directory: string, given: string | undefined): string {
  const names = listDatabases(directory)
  const name = given ?? (names.length === 1 ? names[0] : undefined) ?? ''
  if (names.length > 0 && !names.includes(name))
    throw usageError(`the database must be one of: ${names.join(', ')}`, 'Name one of them.')
  const url = readDatabaseUrl(directory, name)
  if (url !== undefined) return url
  throw usageError(`no embedded database has been served from ${directory}`, START_FIX)
}

function usageError(detail: string, fix: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail, fix })
}
