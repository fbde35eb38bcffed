/**
 * Opens the SQL port of `holdfast dev`, and leaves its addresses in files for `holdfast db`. Each
 * database has its own file, because several processes can share a state directory.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import {
  devHooks,
  type LogListener,
  nodeClock,
  nodeRandom,
  nodeTimers,
  randomHex,
} from 'holdfast/internal'
import { ensureStateFolder } from '../state-dir.ts'
import type { Borrow } from './client-session.ts'
import { openSqlPort } from './sql-port.ts'

const SQL_PORT = 4_932
const FOLDER = 'addresses'
const PUBLIC_FILE = 'public'

/** Returns a map to which the embedded databases in a state directory are added when they open. */
export function collectDatabases(directory: string): ReadonlyMap<string, Borrow> {
  const databases = new Map<string, Borrow>()
  devHooks.onEmbeddedDatabase = (path, borrow) => {
    if (path !== undefined && dirname(path) === resolve(directory, 'db'))
      databases.set(basename(path), borrow)
  }
  return databases
}

/**
 * Returns a function that closes the port. Without embedded databases, no port is opened. `system` is the one that uses
 * the databases in this process, if any.
 */
export async function openDatabaseAccess(
  directory: string,
  databases: ReadonlyMap<string, Borrow>,
  system?: { readonly publicUrl: string; readonly log: LogListener },
): Promise<() => Promise<void>> {
  const folder = ensureStateFolder(directory, FOLDER)
  const save = (name: string, url: string): void =>
    writeFileSync(join(folder, name), url, { mode: 0o600 })
  const withdraw = (): void => {
    if (system !== undefined) rmSync(join(folder, PUBLIC_FILE), { force: true })
  }
  if (system !== undefined) save(PUBLIC_FILE, system.publicUrl)
  if (databases.size === 0) return async () => withdraw()
  // The port and the password are kept, so that a saved connection continues to work.
  const names = [...databases.keys()].toSorted()
  const [previous] = names.flatMap(
    (name) => URL.parse(readDatabaseUrl(directory, name) ?? '') ?? [],
  )
  const password = previous?.password || randomHex(nodeRandom, 24)
  const sqlPort = await openSqlPort({
    preferredPort: Number(previous?.port || SQL_PORT),
    password,
    databases,
    timers: nodeTimers,
    onLongTransaction: system && ((service) => reportLongTransaction(system.log, service)),
  })
  for (const name of names)
    save(`${name}.db`, `postgres://${name}:${password}@127.0.0.1:${sqlPort.port}/postgres`)
  return async () => {
    withdraw()
    await sqlPort.close()
  }
}

function reportLongTransaction(log: LogListener, service: string): void {
  log({
    timeMs: nodeClock.wallMs(),
    level: 'warn',
    service,
    operation: 'SQL client',
    message: 'the service cannot use its database until this transaction ends',
    fields: {},
  })
}

/** Returns the URL at which `holdfast dev` last served a database. */
export function readDatabaseUrl(directory: string, name: string): string | undefined {
  return readAddress(directory, `${name}.db`)
}

/** Returns the URL of the running system's routes, if it is known. */
export function readPublicUrl(directory: string): string | undefined {
  return readAddress(directory, PUBLIC_FILE) || undefined
}

function readAddress(directory: string, name: string): string | undefined {
  const file = join(directory, FOLDER, name)
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined
}
