/**
 * Routes the events that are published on a named topic. Such a topic is the target of an edge, so
 * its events have the same outbox, order, backlog limit and dead letters as those of a subscriber.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { listPublications, listSharedTopics } from '../../extensions/kafka/declarations/topic.ts'
import type { Service } from '../model/service.ts'
import { createLogger } from '../../core/telemetry/logger.ts'
import type { Message } from '../../core/events/envelope/message.ts'
import type { Broker } from '../../core/events/transport/broker.ts'
import type { BrokerFactory } from '../context/broker-factory.ts'
import { isDevelopmentOrTest } from '../config/node-env.ts'

type Publish = (topic: string, messages: readonly Message[], timeoutMs: number) => Promise<void>

/** Returns a broker that passes the events for named topics to `publish`, and the others to `broker`. */
export function withPublishing(
  { service }: ServiceContext,
  broker: Broker,
  publish: Publish,
): Broker {
  const topics = new Map(
    listPublications(service.contract).map(({ target, topic }) => [target, topic]),
  )
  if (topics.size === 0) return broker
  const tryPublish = (
    target: string,
    messages: readonly Message[],
    ms: number,
  ): Promise<void> | undefined => {
    const topic = topics.get(target)
    return topic === undefined ? undefined : publish(topic, messages, ms)
  }
  const deliverAll = broker.deliverAll?.bind(broker)
  return {
    guarantees: broker.guarantees,
    deliver: (target, one, ms) => tryPublish(target, [one], ms) ?? broker.deliver(target, one, ms),
    ...(deliverAll && {
      deliverAll: (target, all, ms) => tryPublish(target, all, ms) ?? deliverAll(target, all, ms),
    }),
    countInstances: (target) => (topics.has(target) ? 1 : (broker.countInstances?.(target) ?? 1)),
    ...(broker.probe && { probe: broker.probe.bind(broker) }),
    ...(broker.receiver && { receiver: broker.receiver }),
  }
}

/** Creates a service's broker. Without Kafka, which only development and tests allow, it discards what is published. */
export function createBroker(context: ServiceContext, factory: BrokerFactory): Broker {
  const broker = factory(context)
  const topics = listSharedTopics(context.service)
  if (factory.isKafka === true || topics.length === 0) return broker
  createLogger(context).warn(
    `without Kafka, nothing is read from or written to ${topics.join(', ')}. Set HOLDFAST_KAFKA_URL.`,
  )
  return withPublishing(context, broker, async () => {})
}

/** @throws HF_CONFIG_INVALID (effect none) if the service has topics but no Kafka, except in development and tests. */
export function assertTopicsHaveKafka(
  service: Service,
  factory: BrokerFactory | undefined,
  nodeEnv: string | undefined,
): void {
  if (factory?.isKafka === true || isDevelopmentOrTest(nodeEnv)) return
  const topics = listSharedTopics(service)
  if (topics.length === 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `'${service.name}' uses the topics ${topics.join(', ')}, but its broker is not Kafka`,
    fix: "Set HOLDFAST_KAFKA_URL, or pass `kafka(…)` as `broker`. To run without these topics, set NODE_ENV to 'development' or 'test'.",
  })
}
