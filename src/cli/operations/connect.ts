/**
 * Runs operator actions for the commands: directly on a service's databases, which needs no running
 * instance, or through the admin port of the `holdfast dev` that has the embedded databases open.
 */
import { httpNetwork } from '../../calls/http/network.ts'
import { nodeWorld } from '../../core/base/world/node.ts'
import { replicationUrlOf } from '../../serve/connections.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { type OperationResults, SERVICE_OPERATIONS } from '../../serve/extensions.ts'
import { ShardOperator } from '../../extensions/sharding/rebalancing/operator.ts'
import type { ShardDatabase } from '../../extensions/sharding/routing/membership.ts'
import { registerOperations, runOperation } from '../../core/operate/registry.ts'
import type { Config } from '../../services/config/config.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import { localServices, withShardDatabases } from '../project/databases.ts'
import { readDevAdminFile } from './dev-admin-file.ts'
import { connectToInstance, type RunOperation } from './remote.ts'
import { projectConfig } from '../project/load-system.ts'
import { workOf } from '../../services/context/service-work.ts'
import { isStoredSystem } from '../project/read-system.ts'
import { assertNeedsNoCode } from '../../console/stored-work.ts'
import { findKeyring } from '../../core/encryption/keyring.ts'

const REGISTRY = registerOperations(SERVICE_OPERATIONS)

/**
 * Runs `work` with a connection to one service.
 *
 * @throws the errors of `withEachDatabase`.
 */
export async function withOperations<T>(
  system: System,
  service: Service,
  work: (run: RunOperation) => Promise<T>,
): Promise<T> {
  const config = projectConfig(system)
  const operate = async (shards: readonly ShardDatabase[]): Promise<T> =>
    runDirectly({ system, service, config, shards }, work)
  try {
    // A move to a shard that has failed must still be visible, and possible to revert.
    return await withShardDatabases(system, service, operate, {
      mayBeDown: true,
      checksVersion: true,
    })
  } catch (error) {
    // This error occurs only while a database is opened, so `work` has not begun.
    if (!isHoldfastError(error, 'HF_DB_IN_USE')) throw error
    const address = await readDevAdminFile(config.directory, service.name)
    if (address !== undefined) return work(connectToInstance(address, service.name))
    const fix =
      'If `holdfast dev` is running, start it again without --no-console. Otherwise stop the process, or set DATABASE_URL to a PostgreSQL server.'
    throw new HoldfastError('HF_DB_IN_USE', { detail: error.detail, fix })
  }
}

/** Runs one operation on one service. @throws HF_USAGE if it is not in `HOLDFAST_SERVICES`. */
export async function runOnService<Name extends keyof OperationResults>(
  system: System,
  service: Service,
  name: Name,
  parameters: object,
): Promise<OperationResults[Name]> {
  assertLocal(system, service)
  return withOperations(system, service, (run) => run(name, parameters))
}

/** @throws HF_USAGE if a service is not in `HOLDFAST_SERVICES`. */
export function assertLocal(system: System, service: Service): void {
  if (localServices(system).includes(service)) return
  throw new HoldfastError('HF_USAGE', {
    detail: `the service '${service.name}' is not in HOLDFAST_SERVICES`,
  })
}

/** Runs one operation on each service in `HOLDFAST_SERVICES` in turn, or on `only` that one. */
export async function runOnEachService<Name extends keyof OperationResults>(
  system: System,
  name: Name,
  parameters: object = {},
  { only }: { readonly only?: Service | undefined } = {},
): Promise<readonly { readonly service: Service; readonly result: OperationResults[Name] }[]> {
  const results = []
  for (const service of only === undefined ? localServices(system) : [only])
    results.push({ service, result: await runOnService(system, service, name, parameters) })
  return results
}

interface OpenService {
  readonly system: System
  readonly service: Service
  readonly config: Config
  readonly shards: readonly ShardDatabase[]
}

async function runDirectly<T>(
  { system, service, config, shards }: OpenService,
  work: (run: RunOperation) => Promise<T>,
): Promise<T> {
  const world = nodeWorld(httpNetwork())
  const databases = shards.map((each) => each.database)
  const [database] = databases
  assert(database !== undefined, 'a service has a database')
  // A move continues after the operation that started it has returned, so it runs in this process.
  const shardOperator =
    service.db.sharding &&
    new ShardOperator({
      service,
      world,
      shards: shards.map((each) =>
        Object.assign({ replicationUrl: replicationUrlOf(config, service, each.name) }, each),
      ),
    })
  const target = {
    work: workOf(system, service),
    system,
    service,
    world,
    keyring: findKeyring({ environment: process.env }),
    database,
    databases,
    shardOperator,
  }
  try {
    return await work(async (name, parameters = {}) => {
      if (isStoredSystem(system)) assertNeedsNoCode(name, parameters)
      const operation = REGISTRY.get(name)
      assert(operation !== undefined, 'every operation is registered')
      // The name determines the result type.
      return (await runOperation(operation, target, parameters)) as OperationResults[typeof name]
    })
  } finally {
    await shardOperator?.stop()
  }
}
