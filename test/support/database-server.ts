/** A PostgreSQL server on which the test files of one process create their databases. */
import { statfs } from 'node:fs/promises'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { fillTemplate, RENEW_IDENTITY_SQL, type Template } from './migrated-templates.ts'
import { queryOnce } from './postgres-cluster.ts'
import { startPostgres } from './postgres-server.ts'

/** A running server. */
export interface SharedServer {
  /** Creates a database, which is empty or a copy of a template, and returns its URL. */
  createDatabase(name: string, template?: Template): Promise<string>
  /** Drops the created databases that nothing uses, each of which takes about 10 MB. */
  dropDatabases(): Promise<void>
  stop(): Promise<void>
}

/** PostgreSQL would wait five seconds for the sessions and prepared transactions of the others. */
const UNUSED_DATABASES = `
  select datname as name from pg_database
  except select datname from pg_stat_activity
  except select database from pg_prepared_xacts`

const SETTINGS = [
  // Otherwise the speed of the machine would decide whether a test's tables are analyzed.
  'autovacuum_naptime=1h',
  'jit=off',
  // Creating and dropping a database reads the header of every buffer.
  'shared_buffers=32MB',
  // Otherwise each session would load it.
  'shared_preload_libraries=plpgsql',
  // Creating and dropping a database forces a checkpoint, after which each changed page would be logged in full.
  'full_page_writes=off',
  'wal_init_zero=off',
]

const CONCURRENT_DROPS = 4

const MEMORY_FOLDER = '/dev/shm'
/** The databases of one file can take a gigabyte, and several files run at once. */
const FREE_BYTES_MIN = 8 * 2 ** 30

/** Starts a server. `settings` override the defaults for tests. */
export async function startSharedServer(settings: readonly string[] = []): Promise<SharedServer> {
  const server = await startPostgres([...SETTINGS, ...settings], await findMemoryFolder())
  const [version] = await queryOnce<{ hasStrategies: boolean }>(
    server.url,
    `select current_setting('server_version_num')::int >= 150000 as "hasStrategies"`,
  )
  // Without fsync, copying the template's files takes half as long as writing them to the WAL.
  const strategy = version?.hasStrategies === true ? 'strategy file_copy' : ''
  const created = new Set<string>()
  const templates = new Map<Template, Promise<string>>()

  async function copy(name: string, source = 'template1'): Promise<string> {
    await queryOnce(server.url, `create database ${name} template ${source} ${strategy}`)
    return new URL(name, server.url).href
  }

  async function createTemplate(template: Template): Promise<string> {
    const name = `template_${template.replace(' ', '_')}`
    const pool = connectPostgres({ url: await copy(name), poolSize: 1 })
    try {
      await fillTemplate(pool, template)
    } finally {
      await pool.close()
    }
    // A database cannot be copied before its last session has ended.
    await queryOnce(
      server.url,
      `select pg_terminate_backend(pid, 60000) from pg_stat_activity where datname = '${name}'`,
    )
    return name
  }

  return {
    async createDatabase(name, template) {
      if (template !== undefined && !templates.has(template))
        templates.set(template, createTemplate(template))
      const url = await copy(name, template && (await templates.get(template)))
      created.add(name)
      if (template !== undefined) await queryOnce(url, RENEW_IDENTITY_SQL)
      return url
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
