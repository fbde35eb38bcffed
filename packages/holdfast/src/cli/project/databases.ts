/**
 * Opens the databases of a system one after the other, for commands that look into them: those of the services
 * that run here. For another one nobody may have said where its database is.
 */
import { connectService, missing } from '../../adapters/index.ts'
import { HoldfastError, isHoldfastError } from '../../errors/index.ts'
import { type Config, readConfig } from '../../host/index.ts'
import type { Service, System } from '../../model/index.ts'
import { type Connections, type Database, openDatabase } from '../../db/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../world/index.ts'

/**
 * Runs `work` with the database of each service of `HOLDFAST_SERVICES` in turn, and closes each.
 *
 * @throws HF_DB_IN_USE (effect none) where one is embedded and its system runs; HF_CONFIG_INVALID where a service
 * has never run, unless `creates` says that its database may be made.
 */
export async function withEachDatabase<T>(
  system: System,
  work: (service: Service, database: Database) => Promise<T>,
  { creates = false }: { readonly creates?: boolean } = {},
): Promise<T[]> {
  const config: Config = readConfig(process.env, system)
  const results: T[] = []
  for (const service of system.services.filter(({ name }) => config.services.includes(name))) {
    // oxlint-disable no-await-in-loop -- one at a time: a command must not open what it does not need yet.
    const connections = await connected(config, service, creates)
    const database = openDatabase(connections, {
      clock: nodeClock,
      timers: nodeTimers,
      random: nodeRandom,
    })
    try {
      if (!creates && !(await isOurs(database))) throw missing(service, 'this database')
      results.push(await work(service, database))
    } finally {
      await database.close()
    }
    // oxlint-enable no-await-in-loop
  }
  return results
}

async function isOurs(database: Database): Promise<boolean> {
  const { rows } = await database.query(`select where to_regclass('hf.outbox') is not null`)
  return rows.length > 0
}

/** An embedded database belongs to one process: usually to `holdfast dev`, in the next window. */
async function connected(config: Config, service: Service, creates: boolean): Promise<Connections> {
  try {
    return await connectService(config, service, { creates })
  } catch (error) {
    if (!isHoldfastError(error, 'HF_DB_IN_USE')) throw error
    throw new HoldfastError('HF_DB_IN_USE', {
      detail: `${service.name}: ${error.detail}`,
      fix: 'If that is `holdfast dev`, end it with Ctrl-C, run this, and start it again: what it has accepted is kept. With DATABASE_URL, on a PostgreSQL, both run at once.',
      cause: error,
    })
  }
}
