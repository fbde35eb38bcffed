/** A temporary PostgreSQL server for a benchmark. Unlike the server for tests, it flushes commits to disk. */
import { Client, type QueryResultRow } from 'pg'
import { startPostgres as startServer } from '../../test/support/postgres-server.ts'
import { installServers } from '../../tools/test/install-servers.ts'
import { findServer, postgresServers } from '../../tools/test/servers.ts'

/** A server that runs. */
export interface PostgresServer {
  /** The ID of the process that starts all of the server's other processes. */
  readonly pid: number
  /** Makes an empty database, in place of one of the same name, and gives its URL. */
  fresh(name: string): Promise<string>
  stop(): Promise<void>
}

/** Installs the newest version of PostgreSQL, unless a supported one is installed. */
export function installPostgres(): void {
  const versions = postgresServers()
  if (!versions.some(findServer)) installServers(versions.slice(0, 1))
}

/** Starts the server on a free port. */
export async function startPostgres(settings: readonly string[] = []): Promise<PostgresServer> {
  installPostgres()
  const server = await startServer([
    'fsync=on',
    'max_connections=500',
    'track_commit_timestamp=off',
    ...settings,
  ])
  const urlOf = (name: string): string => new URL(name, server.url).href
  return {
    pid: server.pid,
    async fresh(name) {
      const client = await connected(urlOf('postgres'))
      try {
        await client.query(`drop database if exists ${name} with (force)`)
        await client.query(`create database ${name}`)
      } finally {
        await client.end()
      }
      return urlOf(name)
    },
    stop: () => server.stop(),
  }
}

/** One session with a database. */
export async function connected(url: string): Promise<Client> {
  const client = new Client({ connectionString: url })
  await client.connect()
  return client
}

/** Runs a query in a session of its own, and returns its rows. */
export async function queryRows(url: string, text: string): Promise<readonly QueryResultRow[]> {
  const client = await connected(url)
  try {
    return (await client.query(text)).rows
  } finally {
    await client.end()
  }
}

/** Runs a script in a session of its own. */
export async function execute(url: string, script: string): Promise<void> {
  const client = await connected(url)
  await client.query(script)
  await client.end()
}

/**
 * Vacuums and analyzes databases, and writes a checkpoint, so that no subject is measured with the dead rows, the stale
 * statistics or the unwritten pages of its earlier work.
 *
 * Empty tables are then marked as never analyzed. A queue is empty between samples, and statistics that say so would
 * make PostgreSQL cache plans that scan all of it once it fills.
 */
export async function runMaintenance(...urls: readonly string[]): Promise<void> {
  const forgetEmpty = `update pg_class set reltuples = -1, relpages = 0
    where reltuples = 0 and oid in (select relid from pg_stat_user_tables)`
  for (const url of urls)
    for (const script of ['vacuum analyze', forgetEmpty, 'checkpoint']) await execute(url, script)
}
