/**
 * The server, the consumer and the relay of a service, without its host.
 */
import type { ServiceContext } from '../../src/services/context/service-context.ts'
import type { CallFactory } from '../../src/calls/client/client.ts'
import {
  backgroundCalls,
  createServiceCallFactory,
} from '../../src/services/context/service-calls.ts'
import { Consumer } from '../../src/core/events/consumer/consumer.ts'
import { topicReaderOf } from '../../src/extensions/brokers/topic-principal.ts'
import { createRpcServer, type Server } from '../../src/services/server/server.ts'
import type { IncomingRequest, WireResponse } from '../../src/core/base/world/network.ts'
import { AccessControl } from '../../src/services/server/access-control.ts'
import type { Broker } from '../../src/core/events/transport/broker.ts'
import { createRelay, type Relay } from '../../src/core/events/relay/relay.ts'
import { withSendSpans } from '../../src/core/events/transport/traced-broker.ts'
import { httpPush } from '../../src/services/host/http-push.ts'
import { workOf } from '../../src/services/context/service-work.ts'

/** Creates the consumer of a service. */
function createConsumer(
  context: ServiceContext,
  calls: CallFactory = createServiceCallFactory(context),
): Consumer {
  return new Consumer(context, backgroundCalls(context, calls))
}

/** Creates the server that handles a service's calls and event deliveries. */
export function createServiceServer(context: ServiceContext): Server {
  const calls = createServiceCallFactory(context)
  const consumer = createConsumer(context, calls)
  const topics = topicReaderOf(context)
  return createRpcServer(
    context,
    (request, options) => consumer.receive(request, { ...options, topics }),
    calls,
  )
}

/** The consumer of each context, so that the deliveries to one context share their slots. */
const consumers = new WeakMap<ServiceContext, Consumer>()

/** Delivers a request to a service's consumer, past its server. */
export function receive(context: ServiceContext, request: IncomingRequest): Promise<WireResponse> {
  const consumer = consumers.get(context) ?? createConsumer(context)
  consumers.set(context, consumer)
  const access = new AccessControl(context)
  return consumer.receive(request, {
    assertMayDeliver: (...delivery) => access.assertMayDeliver(...delivery),
    topics: topicReaderOf(context),
  })
}

/** Creates the relay of a service, which posts the edges that bypass `broker`. */
export function createServiceRelay(context: ServiceContext, broker: Broker): Relay {
  return createRelay(context, { broker, direct: withSendSpans(httpPush(context), context.tracer) })
}

/** Adds the work of a context's service. Call it again after replacing the service or the system. */
export function withWork<Extra>(
  context: Omit<ServiceContext, 'work'> & Extra,
): ServiceContext & Extra {
  return { ...context, work: workOf(context.system, context.service) }
}
