/**
 * A whole system on Node: the environment's configuration, HTTP, and the databases that it names.
 */
import type { BrokerOf } from '../messaging/index.ts'
import { HoldfastError } from '../errors/index.ts'
import { type Config, readConfig, runSystem, type RunningSystem } from '../host/index.ts'
import type { System } from '../model/index.ts'
import type { Observe } from '../telemetry/index.ts'
import { httpNetwork } from './http/network.ts'
import { directories } from './discovery/resolvers.ts'
import { guardPools } from './sql-clients/guard-pg-pools.ts'
import { connectService, nodeWorld } from './node.ts'

/** What may be said about a run. */
export interface ServeOptions {
  /** Variables, as `docs/reference/configuration.md` lists them. @defaultValue `process.env` */
  readonly environment?: Readonly<Record<string, string | undefined>>
  /** Receives every fact as it happens. @defaultValue nobody listens */
  readonly observe?: Observe
  /**
   * What carries the events, such as `nats(…)` of `holdfast/nats`.
   *
   * @defaultValue NATS where `HOLDFAST_NATS_URL` is set, Redis where `HOLDFAST_REDIS_URL` is; else HTTP,
   * without a broker
   */
  readonly broker?: BrokerOf
  /**
   * Makes every `pg.Pool` in the process throw HF_DB_OUTSIDE_TRANSACTION (effect none) when it is used inside a
   * Holdfast transaction. This patches `pg.Pool.prototype.connect` until the process exits. `holdfast dev` and
   * `holdfast sim` always enable it. To protect a single pool without patching, use `guarded(pool)`.
   *
   * @defaultValue false
   */
  readonly guardPgPools?: boolean
}

/**
 * Runs all services of a system until `drain` is called. Signals are left to the program.
 *
 * @throws HF_CONFIG_INVALID, HF_PORT_IN_USE, HF_DB_*, HF_MIGRATION_*, HF_BROKER_* (effect none).
 * @example
 * const shop = await serve(system('shop', { services: [orders] }))
 * process.once('SIGTERM', () => shop.drain())
 */
export async function serve(system: System, options: ServeOptions = {}): Promise<RunningSystem> {
  const { environment = process.env, observe = () => undefined } = options
  const config = readConfig(environment, system)
  if (options.guardPgPools === true) guardPools()
  const network = httpNetwork()
  const world = nodeWorld(network)
  const known = directories(config, world)
  try {
    const running = await runSystem({
      system,
      world,
      config,
      connect: async (service) => connectService(config, service),
      observe,
      broker: options.broker ?? (await brokerIn(config)),
      ...known,
    })
    const drained = async (): Promise<void> => {
      await running.drain()
      await known.close()
      await network.close()
    }
    let draining: Promise<void> | undefined
    // Whoever asks again, as for SIGINT after SIGTERM, waits for the same.
    return { ...running, drain: () => (draining ??= drained()) }
  } catch (error) {
    await known.close()
    await network.close()
    throw error
  }
}

/** The broker that the configuration names. Its client is loaded only then: it need not be installed. */
async function brokerIn({ nats: named, redisUrl }: Config): Promise<BrokerOf | undefined> {
  if (redisUrl !== undefined) {
    const { redis } = await import('./redis/redis.ts').catch(notInstalled('@redis/client'))
    return redis({ url: redisUrl })
  }
  if (named === undefined) return undefined
  const packages = '@nats-io/transport-node @nats-io/jetstream'
  const { nats } = await import('./nats/nats.ts').catch(notInstalled(packages))
  return nats(named)
}

function notInstalled(packages: string): (cause: unknown) => never {
  return (cause) => {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'a broker is configured, but its client is not installed',
      fix: `npm install ${packages}`,
      cause,
    })
  }
}
