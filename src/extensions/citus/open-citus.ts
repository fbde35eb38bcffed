/**
 * Opens a database whose tables Citus distributes. The core loads this module when it finds the extension, so it must
 * import nothing but the core.
 */
import type { World } from '../../core/base/world/world.ts'
import type { ConnectionPool, Executor } from '../../core/db/connection.ts'
import type { ClientAdapter, Database } from '../../core/db/database.ts'
import { verifyCoordinator } from './coordinator.ts'
import { openDatabase } from '../../core/db/create-database.ts'
import { FORWARD_SETTINGS, withCitusStatements } from './connection.ts'
import { CommitBarrier } from './commit-barrier.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { install, installForLibrary } from './install.ts'
import { normalizeError } from './errors.ts'

type DatabaseWorld = Pick<World, 'clock' | 'timers' | 'random'>

/** Like `withCitus`, and checks the coordinator. @throws HF_CONFIG_INVALID, HF_DB_* (effect none) */
export async function openCitus(
  connections: ConnectionPool,
  world: DatabaseWorld,
): Promise<Database> {
  const database = withCitus(connections, world)
  await verifyCoordinator(database)
  return Object.assign(database, { prepareCluster: installForLibrary })
}

/** Like `openDatabase`. The result commits in two phases, and can wait for the cluster's workers. */
export function withCitus(connections: ConnectionPool, world: DatabaseWorld): Database {
  const database = openDatabase(withCitusStatements(connections), world)
  const closePool = database.close.bind(database)
  const barrier = new CommitBarrier(connections, world)
  return Object.assign(database, {
    awaitCommits: () => barrier.wait(),
    clientAdapter: CLIENT_ADAPTER,
    prepareCluster: install,
    close: async () => void (await Promise.all([barrier.close(), closePool()])),
  })
}

/** Does for a transaction of the application's client what `connection.ts` does for Holdfast's own. */
const CLIENT_ADAPTER: ClientAdapter = {
  normalizeError,
  async setUp(transaction, { isolation, readOnly, lockTimeoutMs, isFromFunction }) {
    if (isolation === 'serializable')
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail:
          'the transactions of `db` are serializable, but each server of a Citus cluster detects only its own conflicts',
        fix: 'Pass a client with another isolation level, and lock the rows that you read.',
      })
    if (isFromFunction) await assertForwardsSettings(transaction)
    // Citus forwards SET LOCAL, but not `set_config`. Waiting for a lock on a worker would otherwise use up an attempt.
    await transaction.query(FORWARD_SETTINGS, [])
    await transaction.query(`set local lock_timeout = ${Math.ceil(lockTimeoutMs)}`, [])
    // The triggers would miss a transaction that writes none of Holdfast's tables, such as a route without a key.
    if (!readOnly) await transaction.query('select 1 as done from hf.use_two_phase()', [])
  },
}

/**
 * A tenant that the function has set would exist only on the coordinator, so its policy would see none on the workers.
 */
async function assertForwardsSettings(transaction: Executor): Promise<void> {
  const text = `select 1 as found where current_setting('citus.propagate_set_commands') = 'local'`
  if ((await transaction.query(text, [])).rows.length > 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      '`db` is a function, and any setting that it makes, such as a tenant, does not reach the workers of Citus',
    fix: `Begin its transaction with: ${FORWARD_SETTINGS}. Then make each setting with SET LOCAL, because Citus never forwards set_config.`,
  })
}
