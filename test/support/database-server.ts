/** A PostgreSQL server on which the test files of one process create their databases. */
import { statfs } from 'node:fs/promises'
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

const CONCURRENT_DROPS = 4

const MEMORY_FOLDER = '/dev/shm'
/** The databases of one file can take a gigabyte, and several files run at once. */
const FREE_BYTES_MIN = 8 * 2 ** 30

/** Starts a server. `settings` override the defaults for tests. */
export async function startSharedServer(settings: readonly string[] = []): Promise<SharedServer> {
  const server = await startPostgres(settings, await findMemoryFolder())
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
      const unused = await queryOnce<{ name: string }>(server.url, UNUSED_DATABASES)
      const queue = unused.filter(({ name }) => created.delete(name)).values()
      const drain = async (): Promise<void> => {
        // A database that cannot be dropped, such as one with a subscription, only costs time.
        for (const { name } of queue)
          await queryOnce(server.url, `drop database ${name}`).catch(() => {})
      }
      await Promise.all(Array.from({ length: CONCURRENT_DROPS }, drain))
    },
    stop: () => server.stop(),
  }
}

/** Returns a folder in memory if there is ample room. On a disk, dropping one database can take half a second. */
async function findMemoryFolder(): Promise<string | undefined> {
  const { bavail, bsize } = await statfs(MEMORY_FOLDER).catch(() => ({ bavail: 0, bsize: 0 }))
  const freeBytes = Math.min(bavail * bsize, process.availableMemory())
  return freeBytes >= FREE_BYTES_MIN ? MEMORY_FOLDER : undefined
}
