/**
 * The production `Network`, which uses HTTP/1.1.
 */
import type { Network } from '../../core/base/world/world.ts'
import type { Connector } from './connector.ts'
import { HttpClient, HTTP_CLIENT_CONSTANTS } from './client.ts'
import { listen, SOCKET_CONSTANTS } from '../../core/http/node/server.ts'
import { withoutInstrumentation } from '../../core/telemetry/process/application-sdk.ts'

/** The limits and timeouts of outgoing and incoming connections, as shown by `holdfast explain`. */
export const NETWORK_CONSTANTS: Readonly<
  Record<'http' | 'sockets', Readonly<Record<string, number>>>
> = { http: HTTP_CLIENT_CONSTANTS, sockets: SOCKET_CONSTANTS }

/**
 * Creates the Node.js network. `close` closes outgoing connections only, and each listener must be
 * closed separately.
 */
export function httpNetwork(): Network & { close(): Promise<void> } {
  return { ...createSender(), listen: async (address, handler) => listen(address, handler) }
}

/** The outgoing half of a network. */
export interface Sender extends Required<Pick<Network, 'send' | 'prepare'>> {
  close(): Promise<void>
}

/** Creates the HTTP client. If `connect` is given, it opens all connections. */
export function createSender(connect?: Connector): Sender {
  const http = new HttpClient(connect)
  return {
    send: (origin, request) => withoutInstrumentation(() => http.send(origin, request)),
    prepare: async () => http.prepare(),
    close: async () => http.close(),
  }
}
