/**
 * Chooses how `holdfast shards` reaches a service: through its databases, or through the admin API
 * of an instance.
 */
import { httpNetwork, nodeWorld, replicationUrlOf } from '../../adapters/index.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { isLoopback, readAdminTokens, readConfig } from '../../host/index.ts'
import type { Service, System } from '../../model/index.ts'
import { type ShardOperations, ShardOperator } from '../../features/sharding/rebalancing/index.ts'
import type { ShardDatabase } from '../../features/sharding/routing/index.ts'
import { withShardDatabases } from '../project/databases.ts'
import { loadSystem } from '../project/load-system.ts'
import { type AdminAddress, readDevAdminFile } from '../operations/dev-admin-file.ts'
import { connectToInstance } from '../operations/remote.ts'

/** The options that select a service and the way to it. */
export interface ConnectOptions {
  readonly service?: string
  readonly instance?: string
}

/** Runs `work` with the shards of the selected service. */
export async function withShards<T>(
  folder: string,
  options: ConnectOptions,
  work: (shards: ShardOperations) => Promise<T>,
): Promise<T> {
  const system = await loadSystem(folder)
  const service = selectService(system, options.service)
  if (options.instance !== undefined)
    return work(connectToInstance(readAddress(options.instance), service.name))
  const config = readConfig(process.env, system)
  const operate = async (databases: readonly ShardDatabase[]): Promise<T> => {
    const shards = databases.map(({ name, database }) => ({
      name,
      database,
      replicationUrl: replicationUrlOf(config, service, name),
    }))
    const operator = new ShardOperator({ service, shards, world: nodeWorld(httpNetwork()) })
    try {
      return await work(operator)
    } finally {
      await operator.stop()
    }
  }
  try {
    // A move to a shard that has failed must still be visible, and possible to revert.
    return await withShardDatabases(system, service, operate, { mayBeDown: true })
  } catch (error) {
    // This error occurs only while a database is opened, so `work` has not begun.
    if (!isHoldfastError(error, 'HF_DB_IN_USE')) throw error
    const address = await readDevAdminFile(config.directory, service.name)
    if (address !== undefined) return work(connectToInstance(address, service.name))
    const fix =
      'Run `holdfast dev` with its console, name the admin port of the process with --instance, or stop the process.'
    throw new HoldfastError('HF_DB_IN_USE', { detail: error.detail, fix })
  }
}

function selectService(system: System, name: string | undefined): Service {
  const sharded = system.services.filter(({ db }) => db.sharding !== undefined)
  const [found, ...others] = sharded.filter((each) => name === undefined || each.name === name)
  if (found !== undefined && others.length === 0) return found
  throw new HoldfastError('HF_USAGE', {
    detail:
      sharded.length === 0
        ? `no service of '${system.name}' is declared with sharded()`
        : `--service must be one of: ${sharded.map((each) => each.name).join(', ')}`,
  })
}

/** The errors omit the URL, because it can contain a password. */
function readAddress(instance: string): AdminAddress {
  const url = URL.parse(instance)
  const isLocal = url?.protocol === 'http:' && isLoopback(url.hostname.replaceAll(/[[\]]/g, ''))
  if (url === null || url.href !== `${url.origin}/` || !(isLocal || url.protocol === 'https:')) {
    throw new HoldfastError('HF_USAGE', {
      detail: '--instance must be an origin such as https://carts-1.internal:9000',
      fix: 'The request contains the admin token, so use https or a tunnel to localhost.',
    })
  }
  const problems: string[] = []
  const [token] = readAdminTokens(process.env, problems)
  if (token !== undefined && problems.length === 0)
    return { origin: url.origin, token: token.secret }
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: problems.join('; '),
    fix: 'Set it to one of the tokens that the instance accepts. See docs/operate/console.md.',
  })
}
