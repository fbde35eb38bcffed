/**
 * The production `Network`, which supports HTTP/1.1 and mux connections on the same ports.
 *
 * A listener accepts both. An outgoing call uses a mux connection if the caller requests one and
 * the server accepts the upgrade (`adapters/mux/channel.ts`). Otherwise it uses HTTP.
 */
import type { Network, Transport } from '../../base/world/index.ts'
import type { Connector } from './connector.ts'
import { HttpClient, HTTP_CLIENT_CONSTANTS } from './client.ts'
import { listen, SOCKET_CONSTANTS } from './server.ts'
import { MUX_CONSTANTS } from '../mux/channel.ts'
import { MuxClient } from '../mux/client.ts'
import { withoutInstrumentation } from '../telemetry/application-sdk.ts'

/** The limits and timeouts of outgoing and incoming connections, as shown by `holdfast explain`. */
export const NETWORK_CONSTANTS: Readonly<
  Record<Transport | 'sockets', Readonly<Record<string, number>>>
> = { http: HTTP_CLIENT_CONSTANTS, mux: MUX_CONSTANTS, sockets: SOCKET_CONSTANTS }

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

/** Creates the clients of both transports. With `connect`, they open all connections through it. */
export function createSender(connect?: Connector): Sender {
  const http = new HttpClient(connect)
  const sendHttp: Sender['send'] = (origin, request) =>
    withoutInstrumentation(() => http.send(origin, request))
  const mux = new MuxClient(sendHttp, connect)
  return {
    send: (origin, request) =>
      request.transport === 'mux' ? mux.send(origin, request) : sendHttp(origin, request),
    prepare: async () => http.prepare(),
    async close() {
      mux.close()
      await http.close()
    },
  }
}
