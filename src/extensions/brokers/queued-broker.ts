/**
 * Delivers messages through a message broker's queues. A delivery is complete once the broker has stored it.
 *
 * Invariants:
 *   broker-message-ids-are-stable: A given set of events has the same broker message ID on every attempt, so a broker
 *     can drop a repetition.
 *   own-events-bypass-the-broker: Events for the service itself are delivered in process.
 */
import { createHash } from 'node:crypto'
import { assert } from '../../core/base/errors/assert.ts'
import type { WireHandler } from '../../core/base/world/network.ts'
import { servesRequests } from '../../services/context/role.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import { partitionOf, partitionsOf } from '../../core/events/outbox/partition.ts'
import { encodeMessages } from '../../core/events/envelope/envelope.ts'
import type { Message } from '../../core/events/envelope/message.ts'
import type { Broker } from '../../core/events/transport/broker.ts'
import { BrokerReader } from './broker-reader.ts'
import { consumeQueue } from './consumer-loop.ts'
import { deliverLocally } from '../../core/events/transport/local-delivery.ts'
import { prefixOwnerOf } from './prefix-owner.ts'
import type { BrokerMessage, Queues } from './queues.ts'

/** Creates a service's broker on top of these queues. */
export function createQueuedBroker(context: ServiceContext, queues: Queues): Broker {
  const { service, system, role } = context
  const { guarantees } = queues
  const edges = system.eventEdges.filter(
    ({ source, target, topic, isPushed }) =>
      topic === undefined &&
      !isPushed &&
      source !== target &&
      [source, target].includes(service.name),
  )
  let inbox: WireHandler | undefined
  const local = deliverLocally(guarantees, (request) => {
    assert(inbox !== undefined, 'the receiver must be started before events are delivered')
    return inbox(request)
  })
  const reader = new BrokerReader(context, local)
  const stopping = new AbortController()
  let loops: readonly Promise<void>[] = []
  const publish = async (messages: readonly Message[], timeoutMs: number): Promise<void> => {
    const puts = [...Map.groupBy(messages, partitionOf)].map(async ([partition, group]) =>
      queues.put(
        { edge: group[0]?.edge ?? '', partition },
        toBrokerMessage(group, service.name),
        timeoutMs,
      ),
    )
    const failed = (await Promise.allSettled(puts)).find((each) => each.status === 'rejected')
    if (failed !== undefined) throw failed.reason
  }
  return {
    guarantees,
    deliver: (target, message, ms) =>
      target === service.name ? local.deliver(target, message, ms) : publish([message], ms),
    deliverAll: (target, messages, ms) =>
      target === service.name ? local.deliverAll(target, messages, ms) : publish(messages, ms),
    receiver: {
      async start(handle) {
        inbox = handle
        await queues.open(edges, prefixOwnerOf(context))
        if (!servesRequests(role)) return
        reader.start()
        loops =
          'consume' in queues
            ? [queues.consume(reader.deliver, stopping.signal)]
            : edges
                .filter(({ target }) => target === service.name)
                .flatMap(({ name }) => partitionsOf(name))
                .map((queue) =>
                  consumeQueue(context, queues, queue, reader.deliver, stopping.signal),
                )
      },
      async stop() {
        stopping.abort()
        await Promise.all([...loops, reader.stop()])
      },
      problems: () => queues.problems?.() ?? [],
      close: async () => queues.close(),
    },
  }
}

function toBrokerMessage(messages: readonly Message[], source: string): BrokerMessage {
  const ids = messages.map(({ id }) => id).join(' ')
  const id = messages.length === 1 ? ids : createHash('sha256').update(ids).digest('hex')
  return { id, ...encodeMessages(messages, source) }
}
