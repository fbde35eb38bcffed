/**
 * Reads the system from the database for a command that has only `DATABASE_URL` (ADR 0124).
 */
import { connectService } from '../../serve/connections.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../core/base/world/node.ts'
import { openDatabase } from '../../core/db/create-database.ts'
import type { System } from '../../services/model/system.ts'
import { lacksSystemFile, loadSystem, projectConfig } from './load-system.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { PG_VARIABLES_FIX } from '../../core/client/application-pool.ts'
import { workerSystem } from '../../services/model/worker-system.ts'
import { readStoredWork } from '../../console/stored-work.ts'

/**
 * Like `loadSystem`, but a folder without a system stands for the services in the database of `DATABASE_URL`.
 * It does not load `src/jobs.ts` then, because an operator's machine may be unable to compile that file.
 *
 * @throws the errors of `loadSystem`, and HF_DB_*. HF_USAGE (effect none) if that database is a shard.
 */
export async function loadOrReadSystem(path: string): Promise<System> {
  const { DATABASE_URL, PGHOST, PGDATABASE } = process.env
  if (!(DATABASE_URL || PGHOST || PGDATABASE) || !lacksSystemFile(path)) return loadSystem(path)
  if (!DATABASE_URL)
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'DATABASE_URL is not set, and the PG* variables do not replace it',
      fix: PG_VARIABLES_FIX,
    })
  const template = workerSystem({})
  const [worker] = template.services
  assert(worker !== undefined, 'a worker has a service')
  const connections = await connectService(projectConfig(template), worker, {})
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(connections, world)
  try {
    const stored = await readStoredWork(database, { assumesWorker: true })
    process.stderr.write(`${path} has no jobs.ts or system.ts, so only DATABASE_URL is used.\n`)
    const services = stored.map(({ name, db, jobs }) =>
      Object.assign({}, worker, { name, db, jobs }),
    )
    const system: StoredSystem = { ...template, services, isStored: true }
    return system
  } finally {
    await database.close()
  }
}

/** Its services have only the names that the database stores. */
interface StoredSystem extends System {
  readonly isStored: true
}

/** True if the system was read from the database. */
export function isStoredSystem(system: System): boolean {
  return 'isStored' in system
}
