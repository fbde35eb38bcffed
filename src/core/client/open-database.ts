/**
 * Opens the application's database for a worker, a client, the console or a command, and finds out whether it is Citus.
 */
import type { ConnectionPool } from '../db/connection.ts'
import type { World } from '../base/world/world.ts'
import type { Database } from '../db/database.ts'
import { openDatabase } from '../db/create-database.ts'
import { hasCitus } from '../db/distribution.ts'

/** Loads `pg` only when something connects, so that a module that only declares work can be imported without it. */
export function loadDriver(): Promise<typeof import('../db/postgres/driver.ts')> {
  return import('../db/postgres/driver.ts')
}

/**
 * Like `openDatabase`. If the database has Citus, the result commits in two phases and waits for the cluster's workers.
 * If it throws, it has closed `connections`.
 *
 * @throws HF_DB_*, or HF_CONFIG_INVALID if a setting of the cluster would break a guarantee (effect none).
 */
export async function openApplicationDatabase(
  connections: ConnectionPool,
  world: Pick<World, 'clock' | 'timers' | 'random'>,
): Promise<Database> {
  const database = openDatabase(connections, world)
  try {
    if (database.isServer !== true) return database
    if (!(await hasCitus(database))) return Object.assign(database, { wasOpenedWithoutCitus: true })
    // This is the only import from above the core.
    const { openCitus } = await import('../../extensions/citus/open-citus.ts')
    return await openCitus(connections, world)
  } catch (error) {
    await database.close()
    throw error
  }
}
