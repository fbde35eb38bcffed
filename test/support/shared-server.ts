/** A PostgreSQL server on which the test files of one process create their databases. */
import { queryOnce } from './postgres-cluster.ts'
import { startPostgres } from './postgres-server.ts'

/** A running server. */
export interface SharedServer {
  /** Creates an empty database and returns its URL. */
  createDatabase(name: string): Promise<string>
  /**
   * Drops the created databases that nothing uses. Autovacuum visits every database once a minute, so several hundred
   * abandoned ones would take a tenth of a core.
   */
  dropDatabases(): Promise<void>
  stop(): Promise<void>
}

/** PostgreSQL would wait five seconds for the sessions and prepared transactions of the others. */
const UNUSED_DATABASES = `
  select datname as name from pg_database
  except select datname from pg_stat_activity
  except select database from pg_prepared_xacts`

/** Starts a server. `settings` override the defaults for tests. */
export async function startSharedServer(settings: readonly string[] = []): Promise<SharedServer> {
  const server = await startPostgres(settings)
  const [version] = await queryOnce<{ hasStrategies: boolean }>(
    server.url,
    `select current_setting('server_version_num')::int >= 150000 as "hasStrategies"`,
  )
  // Without fsync, copying the template's files takes half as long as writing them to the WAL.
  const strategy = version?.hasStrategies === true ? 'strategy file_copy' : ''
  const created = new Set<string>()
  return {
    async createDatabase(name) {
      await queryOnce(server.url, `create database ${name} ${strategy}`)
      created.add(name)
      return new URL(name, server.url).href
    },
    async dropDatabases() {
      for (const { name } of await queryOnce<{ name: string }>(server.url, UNUSED_DATABASES)) {
        // A database that cannot be dropped, such as one with a subscription, only costs time.
        if (created.delete(name))
          await queryOnce(server.url, `drop database ${name}`).catch(() => {})
      }
    },
    stop: () => server.stop(),
  }
}
