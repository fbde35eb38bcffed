/**
 * Starts the test kit, and loads the simulator only then.
 */
import type { DatabaseOptions } from 'holdfast/services'
import { isSystem, type System, type WorkerDeclarations, workerSystem } from 'holdfast/internal'
import { assertPlatformRuns } from '../platform/index.ts'
import type { TestSystem, TestSystemOptions } from './test-system.ts'

/**
 * Starts some or all services of a system in this process, with their real SQL on PGlite, an in-memory
 * network and virtual time. The first start takes about a second per database, and `reset` takes
 * milliseconds. The migrated databases are cached in `node_modules/.cache/holdfast`. Real network
 * access in a handler fails the test.
 *
 * Until `stop`, every connection of `pg` or postgres.js in this process leads to the kit's database, whatever its URL.
 * That includes the application's own pool or ORM, in handlers and in the test.
 *
 * In place of a system, pass the lists of `startWorker`, and as `migrations` the SQL of the application's tables.
 * Its service is named `worker`.
 *
 * @throws HF_CONFIG_INVALID or HF_DECLARATION_INVALID if the options do not match the system,
 *   HF_MIGRATION_* as in `holdfast dev`, and an `Error` with the cause if a service does not start.
 * @example
 * const app = await startTestSystem(shop, { only: ['orders'], stubs: { payments: paymentsStub } })
 * beforeEach(() => app.reset())
 * after(() => app.stop())
 */
export async function startTestSystem(
  target: System | (WorkerDeclarations & Pick<DatabaseOptions, 'migrations'>),
  options: TestSystemOptions = {},
): Promise<TestSystem> {
  assertPlatformRuns('the test kit')
  // A module that only declares a stub does not need the simulator.
  const { openTestSystem } = await import('./running-test-system.ts')
  return openTestSystem(
    isSystem(target) ? target : workerSystem(target, target.migrations),
    options,
  )
}
