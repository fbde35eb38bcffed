/** Real workers, and operator actions on their database that know none of their declarations. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { job, startWorker, type WorkerOptions } from 'holdfast'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { type OperationResults, SERVICE_OPERATIONS } from '../../src/serve/extensions.ts'
import { registerOperations } from '../../src/core/operate/registry.ts'
import { Parameters } from '../../src/core/operate/parameters.ts'
import { postgres } from '../support/databases.ts'
import { defineWork } from '../../src/core/runtime/work.ts'

const REGISTRY = registerOperations(SERVICE_OPERATIONS)

/** Opens a new database. A function that awaits `held` runs until `release` is called or the test ends. */
export async function openStoredWork(t: TestContext, knownName = 'unrelated') {
  const pool = await postgres.fresh('jobs')
  const environment = { DATABASE_URL: pool.url ?? assert.fail(), HOLDFAST_LOG_OUTPUT: 'none' }
  const resources = new AsyncDisposableStack()
  const { promise: held, resolve: release } = Promise.withResolvers<void>()
  t.after(() => {
    release()
    return resources.disposeAsync()
  })
  const world = nodeWorld(httpNetwork())
  const database = openDatabase(pool, world)
  resources.defer(() => database.close())
  const known = defineWork({ jobs: [job({ name: knownName, run() {} })] })
  const target = { work: known, world, database, databases: [database] }

  async function start(work: WorkerOptions) {
    const worker = await startWorker({ ...work, environment })
    resources.defer(() => worker.drain())
    return worker
  }

  function operate<Name extends keyof OperationResults>(
    name: Name,
    given: object,
    canReadPayloads = true,
  ) {
    const operation = REGISTRY.get(name) ?? assert.fail(name)
    const operator = { actor: 'ada', reason: 'a test', entryId: crypto.randomUUID() }
    const parameters = new Parameters(given, operation.parameters)
    // The name determines the result type.
    return operation.run({ ...target, parameters, operator, canReadPayloads }) as Promise<
      OperationResults[Name]
    >
  }

  return { environment, database, held, release, start, operate }
}
