/**
 * Combines the RPC server and the event consumer of a service, which share one port.
 */
import { createRpcServer, type Server } from '../server/server.ts'
import { receive } from '../../core/events/consumer/consumer.ts'
import type { ServiceContext } from '../context/service-context.ts'

/** Creates the server that handles a service's calls and event deliveries. */
export function createServiceServer(serviceContext: ServiceContext): Server {
  return createRpcServer(serviceContext, receive)
}
