/**
 * Chooses how `holdfast shards` reaches a service: through its databases, or through the admin API
 * of an instance.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { isLoopback } from '../../../core/http/client-address.ts'
import { readAdminTokens } from '../../../core/worker/admin/admin-config.ts'
import type { Service } from '../../../services/model/service.ts'
import type { System } from '../../../services/model/system.ts'
import type { ShardOperations } from '../rebalancing/operations.ts'
import { withOperations } from '../../../cli/operations/connect.ts'
import type { AdminAddress } from '../../../cli/operations/dev-admin-file.ts'
import { connectToInstance, type RunOperation } from '../../../cli/operations/remote.ts'
import { loadSystem } from '../../../cli/project/load-system.ts'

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
  if (options.instance === undefined)
    return withOperations(system, service, (run) => work(toShardOperations(run)))
  return work(toShardOperations(connectToInstance(readAddress(options.instance), service.name)))
}

function toShardOperations(run: RunOperation): ShardOperations {
  return {
    status: (query) => run('shards.status', query),
    plan: (request) => run('shards.plan', request),
    reserve: (request) => run('shards.reserve', request),
    start: (request) => run('shards.start', request),
    resume: (request) => run('shards.resume', request),
    revert: (request) => run('shards.revert', request),
    watch: (request) => run('shards.watch', request),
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
    fix: 'Set it to one of the tokens that the instance accepts. See docs/reference/console.md.',
  })
}
