/**
 * Records each attempt of the relay to deliver a sampled event, so that a trace also shows the
 * deliveries that never reached the consumer.
 *
 * The span is a client's, because the event carries the context of the span that emitted it, which is the producer's.
 */
import { endWith, type Tracer } from '../../telemetry/tracer.ts'
import { isSampled, parseTraceparent } from '../../telemetry/trace-context.ts'
import type { Message } from '../envelope/message.ts'
import type { Broker } from './broker.ts'

/** Returns the sending side of `broker`, with a span for each message and attempt. */
export function withSendSpans(broker: Broker, tracer: Tracer | undefined): Broker {
  if (tracer === undefined) return broker
  const trace = (messages: readonly Message[], delivery: Promise<void>): Promise<void> => {
    for (const { traceparent, event, id, edge, attempt } of tracer.isEnabled ? messages : []) {
      const parent = parseTraceparent(traceparent)
      if (parent === undefined || !isSampled(parent)) continue
      const attributes = {
        'messaging.system': 'holdfast',
        'messaging.operation.type': 'send',
        'messaging.operation.name': 'send',
        'messaging.destination.name': event,
        'messaging.message.id': id,
        'holdfast.edge': edge,
        'holdfast.attempt': attempt,
        ...(messages.length > 1 && { 'messaging.batch.message_count': messages.length }),
      }
      const name = `send ${event}`
      const span = tracer.start(parent, { name, kind: 'client', attributes, isDetached: true })
      void endWith(span, delivery)
    }
    return delivery
  }
  const deliverAll = broker.deliverAll?.bind(broker)
  return {
    guarantees: broker.guarantees,
    deliver: (target, message, ms) => trace([message], broker.deliver(target, message, ms)),
    ...(deliverAll && {
      deliverAll: (target, messages, ms) => trace(messages, deliverAll(target, messages, ms)),
    }),
    countInstances: (target) => broker.countInstances?.(target) ?? 1,
    ...(broker.probe && { probe: broker.probe.bind(broker) }),
    ...(broker.receiver && { receiver: broker.receiver }),
  }
}
