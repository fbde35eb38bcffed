/**
 * Combines the RPC server and the event consumer of a service, which share one port.
 */
import { createRpcServer, type Server } from '../rpc/index.ts'
import { receive } from '../events/index.ts'
import type { ServiceContext } from '../execution/context/index.ts'

/** Creates the server that handles a service's calls and event deliveries. */
export function createServiceServer(serviceContext: ServiceContext): Server {
  return createRpcServer(serviceContext, receive)
}
