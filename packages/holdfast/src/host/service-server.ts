/**
 * Joins the RPC server and the event consumer of a service, which share one port.
 */
import { createRpcServer, type Server } from '../rpc/index.ts'
import { receive } from '../messaging/index.ts'
import type { Site } from '../context/index.ts'

/** Creates the server that handles a service's calls and event deliveries. */
export function server(site: Site): Server {
  return createRpcServer(site, receive)
}
