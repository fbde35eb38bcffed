/**
 * Reads the system from the database for a command that has only `DATABASE_URL` (ADR 0124).
 */
import { connectService } from '../../serve/connections.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../core/base/world/node.ts'
import { createTemplate, readStoredSystem } from '../../console/stored-system.ts'
import { openDatabase } from '../../core/db/create-database.ts'
import type { System } from '../../services/model/system.ts'
import { lacksSystemFile, loadSystem, projectConfig } from './load-system.ts'

/**
 * Like `loadSystem`, but a folder without a system stands for the services in the database of `DATABASE_URL`.
 * It does not load `src/jobs.ts` then, because an operator's machine may be unable to compile that file.
 *
 * @throws the errors of `loadSystem`, and HF_DB_*. HF_USAGE (effect none) if that database is a shard.
 */
export async function loadOrReadSystem(path: string): Promise<System> {
  if (!process.env['DATABASE_URL'] || !lacksSystemFile(path)) return loadSystem(path)
  const template = createTemplate()
  const [worker] = template.services
  assert(worker !== undefined, 'a worker has a service')
  const connections = await connectService(projectConfig(template), worker, {})
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(connections, world)
  try {
    const system = await readStoredSystem(database, { assumesWorker: true })
    process.stderr.write(`${path} has no system.ts or jobs.ts, so only DATABASE_URL is used.\n`)
    return system
  } finally {
    await database.close()
  }
}
