/**
 * The options of `serve`, and the configuration that follows from them.
 */
import type { InstrumentListeners } from '../core/telemetry/process/instruments.ts'
import type { Duration } from '../core/base/time/duration.ts'
import type { Replacement } from '../core/model/dependency.ts'
import type { TelemetryListener } from '../core/telemetry/events.ts'
import type { BrokerFactory } from '../services/context/broker-factory.ts'
import type { AccessMode } from '../services/context/service-context.ts'
import type { EtcdOptions } from '../extensions/leaders/declarations/settings.ts'
import type { DatabaseCredentials } from '../core/db/postgres/credentials.ts'
import type { ExternalCredentials } from '../calls/model/external-credentials.ts'
import type { System } from '../services/model/system.ts'
import { type Config, readConfig } from '../services/config/config.ts'
import type { EncryptionOptions } from '../core/encryption/keys.ts'

/** Options for `serve`. */
export interface ServeOptions extends EncryptionOptions, InstrumentListeners {
  /**
   * The environment variables, as listed in `docs/reference/configuration.md`. The services'
   * `dependencies` read them too.
   *
   * @defaultValue `process.env`
   */
  readonly environment?: Readonly<Record<string, string | undefined>>
  /**
   * How long this process may fail to renew the lease of a running job or step before another one takes it over,
   * from 5 seconds to 1 hour. Raise it above the longest time for which your code blocks the event loop. After a
   * crash, the work of this process waits for that long.
   *
   * @defaultValue '15s'
   */
  readonly lease?: Duration | undefined
  /** The `concurrency` of `startWorker`, for each service and shard in this process. */
  readonly jobConcurrency?: number | undefined
  /** Replacements for the services' `dependencies`, created by `replace`. @defaultValue none */
  readonly replacements?: readonly Replacement[]
  /**
   * Receives every telemetry event as it occurs.
   *
   * @defaultValue none
   */
  readonly onTelemetry?: TelemetryListener
  /**
   * Called for each request to the public port that matches no route. The path has no query and at
   * most 200 characters. It is untrusted input, which is why it is not a telemetry event. The
   * function must not throw or block.
   *
   * @defaultValue none
   */
  readonly onUnknownRoute?: (method: string, path: string) => void
  /**
   * The broker that carries events, such as `redis(…)` from `holdfast/redis`.
   *
   * @defaultValue the one whose `HOLDFAST_KAFKA_URL` or `HOLDFAST_REDIS_URL` is set, and
   *   otherwise HTTP without a broker
   */
  readonly broker?: BrokerFactory
  /**
   * With `'audit'`, services report the internal requests that no edge allows, but accept them.
   *
   * @defaultValue `HOLDFAST_ACCESS`, or `'enforce'` if that is not set
   */
  readonly access?: AccessMode
  /**
   * The etcd cluster that grants the leases of leaders.
   *
   * @defaultValue `HOLDFAST_ETCD_URL` if it is set, and otherwise each service's database
   */
  readonly etcd?: EtcdOptions
  /**
   * Returns the current database credentials of a service or of one of its shards. It is called before each new connection,
   * so it should cache what is expensive. If it fails or is too slow, the connection fails with
   * HF_DB_UNREACHABLE (effect none).
   *
   * @defaultValue `DATABASE_PASSWORD_FILE` or else the URL, which also apply if it returns `undefined`
   */
  readonly databaseCredentials?: (
    service: string,
    shard?: string,
  ) => DatabaseCredentials | undefined | Promise<DatabaseCredentials | undefined>
  /**
   * The credentials of external services, by name.
   *
   * @defaultValue `HOLDFAST_CREDENTIALS_<NAME>`
   */
  readonly externalCredentials?: Readonly<Record<string, ExternalCredentials>>
}

/** The names in `ServeOptions`. */
export const SERVE_OPTIONS: readonly (keyof ServeOptions)[] = [
  'environment',
  'replacements',
  'onTelemetry',
  'around',
  'onError',
  'logger',
  'onLog',
  'onSpan',
  'lease',
  'jobConcurrency',
  'onUnknownRoute',
  'broker',
  'access',
  'etcd',
  'databaseCredentials',
  'encryptionKeys',
  'externalCredentials',
]

/** Returns the configuration that `serve` has with these options. @throws HF_CONFIG_INVALID (effect none) */
export function configOf(system: System, options: ServeOptions): Config {
  const { environment = process.env, databaseCredentials, broker } = options
  const HOLDFAST_ACCESS = options.access ?? environment['HOLDFAST_ACCESS']
  const NODE_ENV = environment['NODE_ENV'] ?? process.env['NODE_ENV']
  const config = readConfig({ ...environment, HOLDFAST_ACCESS, NODE_ENV }, system)
  const kafka = broker?.kafka ? { ...broker.kafka, urlsByService: new Map() } : config.kafka
  return { ...config, kafka, databaseCredentials }
}
