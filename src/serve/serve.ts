/**
 * Runs a whole system on Node.js, with the configuration, network and databases that the
 * environment specifies.
 */
import { assertRunsOnNode } from '../core/base/modules/runtime-check.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import type { RunningSystem, SystemOptions } from '../services/host/run-system.ts'
import type { ServiceHost } from '../services/host/host.ts'
import { assertKnownOptions } from '../core/model/options.ts'
import type { System } from '../services/model/system.ts'
import type { Holdfast } from '../core/client/client.ts'
import { createHostedClient } from '../core/client/hosted-client.ts'
import { withoutActiveSpan } from '../core/telemetry/process/application-sdk.ts'
import { type InternalServeOptions, ON_HOST_STARTED } from './internal-options.ts'
import type { ServiceWorker } from '../services/host/service-databases.ts'
import { applicationOf } from '../services/context/service-work.ts'
import { sharesTables } from '../core/runtime/work.ts'
import { SERVE_OPTIONS, type ServeOptions } from './serve-options.ts'

/**
 * Runs all services of a system until `drain` is called. It does not install signal handlers.
 *
 * @throws HF_CONFIG_INVALID, HF_CERTIFICATE_INVALID, HF_DEPENDENCY_FAILED, HF_PORT_IN_USE,
 *   HF_DB_*, HF_MIGRATION_*,
 *   HF_BROKER_* (effect none).
 * @example
 * const running = await serve(system('shop', { services: [ordersService] }))
 * process.once('SIGTERM', () => running.drain().then(() => process.exit()))
 */
export async function serve(
  system: System,
  options: ServeOptions = {},
): Promise<RunningSystem & Holdfast> {
  assertRunsOnNode('`serve`')
  assertKnownOptions('serve', options, SERVE_OPTIONS)
  return serveWith(system, options, undefined)
}

/** Starts a system in place of `serve` or `mount`, by calling `proceed`. */
type ServeInterceptor = (
  system: System,
  options: ServeOptions,
  proceed: (options: ServeOptions) => Promise<RunningSystem>,
) => Promise<RunningSystem>

let intercept: ServeInterceptor = (_, options, proceed) => proceed(options)

/** Lets `holdfast dev` add its tools to a system that an application starts. */
export function interceptServe(interceptor: ServeInterceptor): void {
  intercept = interceptor
}

/** Like `serve`, but `listenPublic` can replace the public port. */
export async function serveWith(
  system: System,
  options: ServeOptions & InternalServeOptions,
  listenPublic: SystemOptions['listenPublic'],
): Promise<RunningSystem & Holdfast> {
  const workers: ServiceWorker[] = []
  const onHostStarted = (host: ServiceHost): void => {
    workers.push(host.databases.first)
    options[ON_HOST_STARTED]?.(host)
  }
  const { startSystem } = await import('./start-system.ts')
  const running = await withoutActiveSpan(async () =>
    intercept(system, options, (changed) =>
      startSystem(system, { ...changed, [ON_HOST_STARTED]: onHostStarted }, listenPublic),
    ),
  )
  return {
    ...running,
    ...createHostedClient(
      applicationOf(system),
      { ...options, keyring: workers[0]?.runtime.keyring },
      (name) => findWorker(workers, name),
    ),
  }
}

/** Returns the worker of the service with a name, or without one that of the tables which the application shares. */
function findWorker(workers: readonly ServiceWorker[], name: string | undefined): ServiceWorker {
  const found =
    name === undefined
      ? (workers.find(({ runtime }) => sharesTables(runtime.work)) ?? workers[0])
      : workers.find(({ runtime }) => runtime.work.name === name)
  if (found !== undefined && (name === undefined || found.runtime.shards === undefined))
    return found
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `service '${name}' ${found ? 'is sharded' : 'does not run in this process'}`,
    fix: 'Call one of its commands, which can start the work.',
  })
}
