/**
 * Runs requests on a client of `@platformatic/kafka`, with a time limit and with Holdfast's errors.
 *
 * A client is discarded after a failure. Many bug reports of Kafka clients describe one that is
 * stuck with a stale leader, coordinator or connection, and a new client has none of these.
 */
import type { Base, BaseOptions, ConnectionOptions } from '@platformatic/kafka'
import * as kafka from '@platformatic/kafka'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { isError } from '../../../core/base/errors/is-error.ts'
import { randomInteger } from '../../../core/base/world/random.ts'
import type { World } from '../../../core/base/world/world.ts'
import type { KafkaAddress } from '../declarations/settings.ts'

/** How to connect to Kafka. */
export interface ClientSettings {
  readonly world: Pick<World, 'timers' | 'random'>
  readonly address: KafkaAddress
  readonly connection: Pick<ConnectionOptions, 'tls' | 'sasl'>
  /** The prefix and the service's name. */
  readonly clientId: string
}

/** How one service uses Kafka. */
export interface KafkaSettings extends ClientSettings {
  readonly replicas: number
}

const REQUEST_MS_MAX = 10_000

/** @throws HF_CONFIG_INVALID (effect none) if the package is too old. */
export function assertUsablePackage(): void {
  if (!Object.hasOwn(kafka, 'findErrorBy')) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail:
        "this version of @platformatic/kafka has no `findErrorBy`, which Holdfast needs to read Kafka's errors",
      fix: 'Install @platformatic/kafka 2.15 or later.',
    })
  }
}

/** A client for one topic, which connects on demand. */
export class KafkaClient<Client extends Pick<Base, 'connections'> & { close(): Promise<void> }> {
  readonly #settings: ClientSettings
  readonly #topic: string
  readonly #create: (options: BaseOptions) => Client
  /** Rejects each request that is in progress. */
  readonly #pending = new Set<(error: Error) => void>()
  #client: Client | undefined
  #isClosed = false

  constructor(settings: ClientSettings, topic: string, create: (options: BaseOptions) => Client) {
    assertUsablePackage()
    this.#settings = settings
    this.#topic = topic
    this.#create = create
  }

  /** @throws HF_BROKER_UNAVAILABLE, HF_BROKER_MISCONFIGURED, HF_BODY_TOO_LARGE, HF_EVENT_INVALID */
  async run<T>(
    request: (client: Client) => Promise<T>,
    timeoutMs: number = REQUEST_MS_MAX,
  ): Promise<T> {
    if (this.#isClosed) throw toHoldfastError(this.#topic, new Error('the client is closed'))
    const client = (this.#client ??= this.#create(buildOptions(this.#settings)))
    const { promise: interrupted, reject } = Promise.withResolvers<never>()
    const cancel = this.#settings.world.timers.after(timeoutMs, () =>
      reject(new Error(`no response within ${timeoutMs} ms`)),
    )
    this.#pending.add(reject)
    try {
      return await Promise.race([interrupted, request(client)])
    } catch (error) {
      const failure = toHoldfastError(this.#topic, error)
      // A rejected record must not interrupt the writes of other keys.
      if (this.#client === client && !isRejectedRecord(failure)) void this.#discard()
      throw failure
    } finally {
      cancel()
      this.#pending.delete(reject)
    }
  }

  /** Fails the requests in progress and all later ones. It never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const reject of this.#pending) reject(new Error('the client is closed'))
    await this.#discard()
  }

  async #discard(): Promise<void> {
    const client = this.#client
    this.#client = undefined
    // The first call fails, and leaves the connections open, if the client cannot leave its group.
    await client
      ?.close()
      .catch(async () => client.connections.close())
      .catch(() => {})
  }
}

function buildOptions({ address, connection, clientId, world }: ClientSettings): BaseOptions {
  const { brokers, usesTls, sasl } = address
  // A client prefers its first broker, even if that one accepts connections and never responds.
  const first = randomInteger(world.random, brokers.length)
  return {
    clientId,
    bootstrapBrokers: [...brokers.slice(first), ...brokers.slice(0, first)],
    requestTimeout: REQUEST_MS_MAX,
    retries: 2,
    retryDelay: 100,
    ...(sasl && { sasl }),
    ...connection,
    ...(usesTls ? { tls: connection.tls ?? {} } : {}),
  }
}

/** True if Kafka responded with one of these errors, such as `OFFSET_OUT_OF_RANGE`. */
export function isKafkaError(error: unknown, ...names: readonly string[]): boolean {
  return isError(error) && names.some((name) => kafka.findErrorBy(error, 'apiId', name) !== null)
}

/** True if Kafka works, but does not accept this record. */
export function isRejectedRecord({ code }: HoldfastError): boolean {
  return code === 'HF_BODY_TOO_LARGE' || code === 'HF_EVENT_INVALID'
}

const ACL_FIX =
  'Grant the ACLs that docs/services/reference/brokers.md lists, or create the topic in advance.'

/** What to do if a broker lacks a request, or a version of one. */
export const VERSION_FIX = 'Use Kafka 3.5 or later, or a broker that supports the same requests.'

/** The errors that a retry does not resolve. */
const FIXES = {
  SASL_AUTHENTICATION_FAILED: 'Correct the user and the password in the Kafka URL.',
  UNSUPPORTED_SASL_MECHANISM:
    'Set `?mechanism=` in the Kafka URL to one that the cluster has enabled.',
  UNSUPPORTED_VERSION: VERSION_FIX,
  TOPIC_AUTHORIZATION_FAILED: ACL_FIX,
  GROUP_AUTHORIZATION_FAILED: ACL_FIX,
  INCONSISTENT_GROUP_PROTOCOL:
    'An instance with another database consumes this topic in the same group. Give each deployment its own system name or `prefix`.',
  POLICY_VIOLATION: 'Create the topic in advance, with settings that the cluster allows.',
  INVALID_REPLICATION_FACTOR:
    'Add brokers, or lower HOLDFAST_KAFKA_REPLICAS. A single broker needs 1.',
}

function toHoldfastError(topic: string, cause: unknown): HoldfastError {
  if (isHoldfastError(cause)) return cause
  const detail = `Kafka topic ${topic}: ${describeRootCause(cause)}`
  if (isKafkaError(cause, 'MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'))
    return new HoldfastError('HF_BODY_TOO_LARGE', {
      detail,
      cause,
      fix: "Raise the topic's max.message.bytes.",
    })
  if (isKafkaError(cause, 'INVALID_RECORD'))
    return new HoldfastError('HF_EVENT_INVALID', {
      detail,
      cause,
      fix: 'If the topic is compacted, give the event an `orderingKey`.',
    })
  if (isError(cause) && kafka.findErrorBy(cause, 'code', kafka.UnsupportedApiError.code) !== null)
    return new HoldfastError('HF_BROKER_MISCONFIGURED', { detail, cause, fix: VERSION_FIX })
  const [, fix] = Object.entries(FIXES).find(([name]) => isKafkaError(cause, name)) ?? []
  return fix === undefined
    ? new HoldfastError('HF_BROKER_UNAVAILABLE', { detail, cause })
    : new HoldfastError('HF_BROKER_MISCONFIGURED', { detail, cause, fix })
}

function describeRootCause(error: unknown): string {
  if (!isError(error)) return String(error)
  const inner: unknown =
    error instanceof AggregateError ? error.errors.findLast(Boolean) : error.cause
  return inner === undefined ? error.message : describeRootCause(inner)
}
