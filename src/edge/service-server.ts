/**
 * Joins the RPC server and the event consumer of a service, which share one port.
 */
import { createRpcServer, type Server } from './call/in/server.ts'
import { receive } from './event/receive.ts'
import type { Site } from './site.ts'

/** Creates the server that handles a service's calls and event deliveries. */
export function server(site: Site): Server {
  return createRpcServer(site, receive)
}
