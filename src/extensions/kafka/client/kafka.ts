/**
 * Entry point of `holdfast/kafka`, which delivers a system's events through Apache Kafka, and
 * connects it to the topics of other programs.
 *
 * @see docs/services/brokers.md for its guarantees and limitations, and ADR 0095 for its design.
 */
import type { ConnectionOptions } from '@platformatic/kafka'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { BrokerFactory } from '../../../services/context/broker-factory.ts'
import { createQueuedBroker } from '../../brokers/queued-broker.ts'
import { defaultBrokerPrefix } from '../../brokers/broker-prefix.ts'
import { withPublishing } from '../../../services/host/publishing.ts'
import { KAFKA_REPLICAS, parseKafkaUrl } from '../declarations/settings.ts'
import { assertCount, assertKnownOptions } from '../../../core/model/options.ts'
import { assertTopicName } from '../../../core/model/topic-message.ts'
import { assertUsablePackage } from './client.ts'
import { KafkaQueues } from './queues.ts'

/** Connection settings for the Kafka broker. */
export interface KafkaOptions {
  /**
   * Comma-separated bootstrap brokers: `kafka://host:9092`, or `kafkas://host:9093` with TLS. The
   * first may have `user:password@` for SCRAM-SHA-512, and `?mechanism=SCRAM-SHA-256` or `PLAIN`.
   */
  readonly url: string
  /**
   * The replication factor with which topics are created, and the least that a topic must have to
   * be written: 1 to 9.
   *
   * @defaultValue 3
   */
  readonly replicas?: number
  /** The prefix of consumer groups and of the edges' topics. @defaultValue `holdfast-` followed by the system name */
  readonly prefix?: string
  /** Replaces the URL's settings, for example for a private CA or a client certificate. @defaultValue none */
  readonly connection?: Pick<ConnectionOptions, 'tls' | 'sasl'>
}

/**
 * Creates a broker that delivers events through Kafka. Services need no changes to use it.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_CONFIG_INVALID (effect none) if the URL is invalid, and HF_DECLARATION_INVALID if another option is.
 * @example
 * await serve(shop, { broker: kafka({ url: 'kafka://127.0.0.1:9092', replicas: 1 }) })
 */
export function kafka(options: KafkaOptions): BrokerFactory {
  const { replicas = KAFKA_REPLICAS.fallback, connection = {} } = options
  assertKnownOptions('kafka', options, ['url', 'replicas', 'prefix', 'connection'])
  assertKnownOptions('kafka: connection', connection, ['tls', 'sasl'])
  assertCount('kafka', 'replicas', replicas, KAFKA_REPLICAS.max)
  if (options.prefix !== undefined) assertTopicName('kafka: prefix', options.prefix)
  const address = parseKafkaUrl(options.url)
  if (typeof address === 'string')
    throw new HoldfastError('HF_CONFIG_INVALID', { detail: `kafka: url ${address}` })
  const create: BrokerFactory = (context) => {
    // Clients are created on demand, which would let the service start.
    assertUsablePackage()
    const { world, system, service } = context
    const { prefix = defaultBrokerPrefix(system) } = options
    const clientId = `${prefix}.${service.name}`
    const queues = new KafkaQueues(
      context,
      { world, address, connection, clientId, replicas },
      prefix,
    )
    return withPublishing(context, createQueuedBroker(context, queues), queues.publish.bind(queues))
  }
  return Object.assign(create, { isKafka: true, kafka: { ...options, replicas } })
}
